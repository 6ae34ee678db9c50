"""A year in the life of a cluster from `quorate init`, with only the commands of the manual."""

import json
import re
import shutil
import socket
import ssl
import sys
import time
from pathlib import Path

from harness.processes import output
from harness.waiting import wait_until
from lab import BINARY, QUICK, url

HERE = Path(__file__).parent
MANUAL = "".join(page.read_text() for page in (HERE.parents[2] / "docs/operate").glob("*.md"))
PROXY = "https://localhost:8443"


class Operator:
    """Types the manual's commands, and copies only the files that `init` names. Each host has a folder of its own."""

    def __init__(self, lab):
        self.lab = lab
        self.hosts = {"n1": 1, "n2": 2, "n3": 3}
        self.processes = {}
        self.directory = "shop"
        (lab.folder / "bin").mkdir()
        (lab.folder / "bin/quorate").symlink_to(BINARY)

    def script(self, command):
        assert command in MANUAL, f"the manual lacks `{command}`"
        command = command.replace("10.0.0.6", "192.0.2.4").replace("10.0.0.", "192.0.2.")
        return command.replace("/mnt/backups", str(self.lab.folder / "backups"))

    def run(self, command, *flags, before=""):
        variables = self.script(f"source {self.directory}/admin/env") if self.processes else ":"
        script = f"PATH=$PWD/bin:$PATH; {variables}; {before} {self.script(command)} {' '.join(flags)}"
        return output("bash", "-ec", script, cwd=self.lab.folder)

    def machine(self, name):
        return self.lab.folder / f"host-{self.hosts[name]}"

    def copy_folder(self, name):
        shutil.copytree(self.lab.folder / self.directory / name, self.machine(name) / name)

    def copy_named_files(self, said):
        for files in re.findall(r"^ +to \S+: +(.*)", said, re.MULTILINE):
            for file in files.split():
                folder = file.split("/")[0]
                machine = self.machine(folder) if folder in self.hosts else self.lab.folder / "front"
                shutil.copy(self.lab.folder / self.directory / file, machine / file)

    def start_node(self, name, command="quorate node --config n1/node.toml --data-dir n1-data"):
        arguments = self.script(command).replace("n1", name).split()[1:]
        host = ["ip", "netns", "exec", f"n{self.hosts[name]}"]
        self.processes[name] = self.lab.start(name, *host, BINARY, *arguments, cwd=self.machine(name))

    def start_cluster(self):
        for name in self.hosts:
            self.start_node(name)
        self.wait_healthy()

    def wait_healthy(self):
        def check():
            self.run("quorate ready")
            return self.run("quorate status")

        wait_until("the cluster is healthy", check, pause=0.5, ignored=(RuntimeError,))

    def stop(self, *names):
        for name in names:
            self.processes[name].terminate()
        for name in names:
            self.processes[name].wait(timeout=120)

    def lose(self, name):
        self.processes[name].kill()
        self.processes[name].wait()
        shutil.rmtree(self.machine(name))

    def set_up_front(self):
        for folder in ("haproxy", "prometheus"):
            shutil.copytree(
                self.lab.folder / self.directory / folder, self.lab.folder / "front" / folder, dirs_exist_ok=True
            )
        self.reload_haproxy()

    def reload_haproxy(self):
        if "haproxy" in self.processes:
            self.stop("haproxy")
        file = self.lab.folder / "front/haproxy/haproxy.cfg"
        self.processes["haproxy"] = self.lab.start("haproxy", "haproxy", "-db", "-f", file)


def days_left(address, trusted):
    """The validity of the certificate that a server shows."""
    host, port = address.removeprefix("https://").split(":")
    context = ssl.create_default_context(cafile=trusted)
    with context.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host) as connection:
        return (ssl.cert_time_to_seconds(connection.getpeercert()["notAfter"]) - time.time()) / 86400


def test_worker_keeps_its_token_through_a_move_a_renewal_a_new_secret_and_a_restore(lab):
    operator = Operator(lab)
    first = "quorate init shop --node n1=10.0.0.1 --node n2=10.0.0.2 --node n3=10.0.0.3"
    operator.run(first, *QUICK, before="faketime -f -360d")
    operator.run("quorate init shop --set backup.to=/mnt/backups")
    for name in operator.hosts:
        operator.copy_folder(name)
    operator.start_cluster()
    operator.set_up_front()

    # The worker starts once, and keeps these three values.
    created = operator.run("quorate tokens create mailer --role write --only queues:mail", "--json")
    token = json.loads(created)["token"]
    lab.files = lab.folder / "shop"
    trusted = shutil.copy(lab.files / "admin/ca.crt", lab.folder)
    variables = {"QUORATE_URL": PROXY, "QUORATE_TOKEN": token, "QUORATE_CA_FILE": trusted}

    def wait_token_works():
        clients = [lab.client(url(host), token) for host in operator.hosts.values()]
        wait_until("each node accepts the token", lambda: all(one.get("/v1/queues/mail").is_success for one in clients))

    def greet(name):
        wait_until("HAProxy serves", lambda: lab.run("ready", "--url", PROXY, "--ca-file", trusted).returncode == 0)
        program = f"from mailer import greet; sent = greet.delay({name!r}); print(sent.id, sent.get(timeout=120))"
        task, result = output(sys.executable, "-c", program, env=variables, cwd=HERE).strip().split(" ", 1)
        assert result == f"Hello, {name}"
        return task

    wait_token_works()
    worker = lab.start("worker", "quorate-worker", "mailer:app", "--queues", "mail", env=variables, cwd=HERE)
    first_task = greet("Ada")

    operator.lose("n3")
    operator.hosts["n3"] = 4
    operator.copy_named_files(operator.run("quorate init shop --move n3=10.0.0.6"))
    operator.copy_folder("n3")
    operator.start_node("n3", "quorate node --config n3/node.toml --data-dir n3-data --replace")
    operator.reload_haproxy()
    operator.wait_healthy()
    greet("Grace")

    assert days_left(url(1), trusted) < 6
    assert "--renew" in operator.run("quorate init shop")
    operator.copy_named_files(operator.run("quorate init shop --renew"))
    operator.reload_haproxy()
    servers = [PROXY, *map(url, operator.hosts.values())]
    wait_until(
        "all servers show new certificates",
        lambda: all(days_left(server, trusted) > 364 for server in servers),
        ignored=(ConnectionRefusedError,),
    )
    greet("Edsger")

    old_secret = (lab.files / "n1/secret").read_text()
    operator.run("openssl rand -hex 32 | tee shop/*/secret > /dev/null")
    operator.stop(*operator.hosts)
    for name in operator.hosts:
        assert Path(shutil.copy(lab.files / name / "secret", operator.machine(name) / name)).read_text() != old_secret
    operator.start_cluster()
    assert "is complete" in operator.run("quorate init shop")
    last_task = greet("Barbara")

    operator.run("quorate backup /mnt/backups/")
    operator.stop("haproxy")
    for name in operator.hosts:
        operator.lose(name)
    operator.run("quorate init shop2 --like shop --node n1=10.0.0.1 --node n2=10.0.0.2 --node n3=10.0.0.6")
    operator.directory = "shop2"
    for name in operator.hosts:
        operator.copy_folder(name)
    operator.start_cluster()
    operator.run("quorate restore /mnt/backups")
    wait_until("the token is suspended", lambda: re.search("mailer.*suspended", operator.run("quorate tokens list")))
    operator.run("quorate tokens resume --all")
    wait_token_works()
    operator.set_up_front()
    greet("Tony")
    operator.wait_healthy()
    with lab.client(PROXY, token) as client:
        results = [client.get(f"/v1/tasks/{task}").json()["result"] for task in (first_task, last_task)]
        assert results == ["Hello, Ada", "Hello, Barbara"]
        assert client.get("/v1/queues/billing").status_code == 403
    assert worker.poll() is None

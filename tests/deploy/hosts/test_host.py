"""A node and its host: name servers, firewalls, signals and the log."""

import contextlib
import os
import re
import signal
import socket
import socketserver
import threading

import httpx
from harness.waiting import wait_until
from lab import HERE_ADDRESS, QUICK, nodes, shell, url


class NameServer(socketserver.BaseRequestHandler):
    """`nI.test` has the address of host I, after an address at which nothing answers."""

    def handle(self):
        query, port = self.request
        question = query[12 : query.index(0, 12) + 5]
        found = re.fullmatch(rb"\x02n(\d)\x04test\x00\x00\x01\x00\x01", question)
        hosts = [0, int(found[1])] if found else []
        records = [bytes.fromhex("c00c 0001 0001 00000000 0004") + bytes([192, 0, 2, host]) for host in hosts]
        head = query[:2] + bytes.fromhex(f"8180 0001 {len(records):04x} 0000 0000")
        port.sendto(head + question + b"".join(records), self.client_address)


@contextlib.contextmanager
def system_file(lab, name, text):
    (lab.folder / name).write_text(text)
    shell(f"mount --bind {lab.folder / name} /etc/{name}")
    try:
        yield
    finally:
        shell(f"umount /etc/{name}")


def test_node_returns_although_a_name_server_and_an_address_are_dead(lab):
    lab.init(*nodes(1, 2), *QUICK)
    servers = f"nameserver 192.0.2.3\nnameserver {HERE_ADDRESS}\noptions timeout:3\n"
    lab.drop(3, "udp dport 53")
    with socketserver.UDPServer((HERE_ADDRESS, 53), NameServer) as server, system_file(lab, "resolv.conf", servers):
        threading.Thread(target=server.serve_forever, daemon=True).start()

        def start(i):
            lab.start_node(i, f"--advertise=n{i}.test:7101", "--seeds=n1.test:7101,n2.test:7101")

        start(1)
        start(2)
        assert len(socket.gethostbyname_ex("n1.test")[2]) == 2
        lab.wait_ready(1, 2)
        lab.stop_node(1)
        start(1)
        lab.wait_ready(1, 2)
        wait_until("gossip arrives", lambda: all(member["version"] for member in lab.ask("members")["data"]))
        server.shutdown()


def test_node_haproxy_and_commands_start_while_a_machine_and_its_name_are_gone(lab):
    lab.init(*(f"--node=n{i}=n{i}.test" for i in (1, 2, 3)), *QUICK)
    others = "127.0.0.1 localhost\n192.0.2.2 n2.test\n192.0.2.3 n3.test\n"
    with system_file(lab, "hosts", f"{others}192.0.2.1 n1.test\n"):
        for i in (1, 2, 3):
            lab.start_node(i)
        wait_until("all nodes are ready", lambda: lab.run("ready").returncode == 0, pause=0.3)
        for i in (1, 2):
            lab.nodes[i].kill()
            lab.nodes[i].wait()
        (lab.folder / "hosts").write_text(others)
        lab.start_node(2)
        lab.start("haproxy", "haproxy", "-db", "-f", lab.files / "haproxy/haproxy.cfg")
        ready = ["ready", "--url", "https://localhost:8443,https://n2.test:8080"]
        wait_until("n2 and HAProxy serve", lambda: lab.run(*ready).returncode == 0, pause=0.3)
        assert len(lab.ask("members")["data"]) == 3


def test_log_tells_the_life_of_a_node_and_warns_only_of_blocked_udp(lab):
    lab.init(*nodes(1, 2, 3), *QUICK, "--set=transport.dead_after=10s")
    lab.drop(3, "udp dport 7101")
    for i in (1, 2, 3):
        lab.start_node(i)
    lab.wait_ready(1, 2, 3)
    token = lab.token("watcher", role="read")
    lab.wait_logged("n2", "starting", lab.run("--version").stdout.split()[1], "192.0.2.2:7101")
    for words in [("serving HTTPS", "192.0.2.2:8080"), ("ready for requests",), ("link is up", 'node="n1"')]:
        lab.wait_logged("n2", *words)
    for ignored in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        lab.nodes[2].send_signal(ignored)
        lab.wait_logged("n2", f"{ignored.name} is ignored")
    lab.wait_logged("n3", "WARN", "n1 answers over TCP", "UDP")
    assert "for UDP" in lab.run("status", "--url", url(3)).stdout

    before = {name: len(lab.log(name)) for name in ("n1", "n2")}
    lab.stop_node(2)
    lab.wait_logged("n1", 'node="n2"', "the node has stopped")
    assert "SIGTERM: draining" in lab.log("n2")
    assert "stopped" in lab.log("n2").splitlines()[-1]
    lines = [line for name, start in before.items() for line in lab.log(name)[start:].splitlines()]
    assert [line for line in lines if " INFO " not in line and not re.search("UDP|disk space", line)] == []

    # A node that restarts without a majority knows the stored tokens, and passes no check.
    for i in (1, 3):
        lab.nodes[i].kill()
    lab.start_node(2)
    wait_until("n2 knows the token", lambda: "recovering" in lab.run("status", "--token", token).stdout)
    assert [lab.run(command, "--url", url(2)).returncode for command in ("status", "ready")] == [1, 3]


def test_node_that_waits_for_its_seeds_passes_no_check_and_warns_of_loopback(lab):
    lab.init(*nodes(1), "--node=n2=peer.test")
    with system_file(lab, "hosts", "127.0.1.1 own.test\n127.0.1.2 peer.test\n"):
        lab.start_node(1, "--listen=own.test:7101")
        for name in ("own.test", "peer.test"):
            lab.wait_logged("n1", "WARN", name, "loopback")
    lab.wait_logged("n1", "serving HTTPS")
    status = lab.run("status", "--url", url(1))
    assert (status.returncode, "`joining`" in status.stderr) == (1, True), status.stderr
    assert lab.run("ready", "--url", url(1)).returncode == 3
    assert lab.client(url(1), "a-token-that-the-cluster-may-have").get("/v1/orders").status_code == 503
    assert "--url" in lab.run("leave").stderr


def test_node_serves_and_stops_while_nobody_reads_its_log(lab):
    # With this filter, the log has the whole path of each request.
    lab.init(*nodes(1), *QUICK, "--set=telemetry.filter=info,quorate_http=debug")
    os.mkfifo(lab.folder / "n1.log")
    pipe = os.open(lab.folder / "n1.log", os.O_RDWR)
    lab.start_node(1)
    lab.wait_ready(1)
    with lab.client(url(1)) as client:
        for _ in range(60):
            assert client.post(f"/v1/tasks/{'x' * 50_000}/cancel").status_code == httpx.codes.NOT_FOUND
        assert client.put("/v1/documents/notes/1", json=1).status_code == httpx.codes.CREATED
    metrics = lab.client(url(1), (lab.files / "prometheus/token").read_text().strip()).get("/metrics").text
    assert re.search(r"^quorate_log_lines_dropped_total [1-9]", metrics, re.MULTILINE)
    lab.stop_node(1)
    os.close(pipe)

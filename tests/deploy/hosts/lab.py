"""Runs the folders of `quorate init` on the hosts n1 to n4, whose addresses are 192.0.2.1 to 192.0.2.4."""

import json
import os
import shutil
import ssl
import subprocess

import grpc
import httpx
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase
from harness.processes import Servers, output
from harness.waiting import wait_until

BINARY = os.environ["QUORATE_BIN"]
HERE_ADDRESS = "192.0.2.100"
QUICK = ["--set=cluster.shards=3", "--set=http.drain_delay=0s", "--set=http.write_timeout=20s"]


def shell(command):
    return output("sh", "-ec", command)


def nodes(*numbers):
    return [f"--node=n{i}=192.0.2.{i}" for i in numbers]


def url(i):
    return f"https://192.0.2.{i}:8080"


def contents(lab):
    return {str(file.relative_to(lab.files)): file.read_text() for file in lab.files.rglob("*") if file.is_file()}


class Lab(Servers):
    def __init__(self, folder):
        super().__init__(folder)
        self.files = folder / "the shop's files"
        self.nodes = {}
        self.variables = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.running:
            process.kill()
            process.wait()
        shell("ip -all netns exec nft flush ruleset")
        for log in self.folder.glob("*.log"):
            if log.is_file():
                print(f"{log.name}:\n{log.read_text()[-6000:]}")

    def run(self, *arguments):
        env = os.environ | self.variables
        return subprocess.run([BINARY, *arguments], env=env, capture_output=True, text=True, check=False)

    def ask(self, *arguments):
        done = self.run(*arguments, "--json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def init(self, *arguments):
        answer = self.ask("init", self.files, *arguments)
        exported = output("sh", "-c", '. "$0" && env', self.files / "admin/env").splitlines()
        self.variables = dict(line.split("=", 1) for line in exported if line.startswith("QUORATE_"))
        return answer

    def start_node(self, i, *flags):
        """The node gets only a copy of its own folder."""
        name = f"n{i}"
        copy = shutil.copytree(self.files / name, self.folder / f"copy-{i}", dirs_exist_ok=True)
        command = [BINARY, "node", "--config", copy / "node.toml", "--data-dir", self.folder / name, *flags]
        self.nodes[i] = self.start(name, "ip", "netns", "exec", name, *command, cwd="/")

    def stop_node(self, i):
        self.nodes[i].terminate()
        assert self.nodes[i].wait(timeout=120) == 0

    def wait_ready(self, *numbers):
        urls = ",".join(map(url, numbers))
        wait_until(f"{urls} are ready", lambda: self.run("ready", "--url", urls).returncode == 0, pause=0.3)

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def wait_logged(self, name, *words):
        def is_logged():
            return any(all(word in line for word in words) for line in self.log(name).splitlines())

        wait_until(f"{name} logs {words}", is_logged)

    def drop(self, i, packets):
        """The firewall of a host drops these incoming packets."""
        rules = f"add table ip lab; add chain ip lab in {{ type filter hook input priority 0; }}; add rule ip lab in {packets} drop"
        output("ip", "netns", "exec", f"n{i}", "nft", rules)

    def token(self, name, *scopes, role="write"):
        return self.ask("tokens", "create", name, "--role", role, *(f"--only={scope}" for scope in scopes))["token"]

    def client(self, base_url, token=None):
        trust = ssl.create_default_context(cafile=self.files / "admin/ca.crt")
        headers = {"authorization": f"Bearer {token or self.variables['QUORATE_TOKEN']}"}
        # A node closes the connection if it has refused a request before the body arrived.
        limits = httpx.Limits(max_keepalive_connections=0)
        return httpx.Client(base_url=base_url, verify=trust, headers=headers, timeout=90, limits=limits)

    def channel(self, address, token=None):
        trust = grpc.ssl_channel_credentials((self.files / "admin/ca.crt").read_bytes())
        bearer = grpc.access_token_call_credentials(token or self.variables["QUORATE_TOKEN"])
        return grpc.secure_channel(address, grpc.composite_channel_credentials(trust, bearer))

    def methods(self, address):
        """The descriptions of all gRPC calls of Quorate, by name."""
        with self.channel(address) as channel:
            reflection = ProtoReflectionDescriptorDatabase(channel)
            pool = DescriptorPool(reflection)
            services = [
                pool.FindServiceByName(name) for name in reflection.get_services() if name.startswith("quorate")
            ]
            return {method.name: method for service in services for method in service.methods}


def call(channel, method, metadata=(), **fields):
    request, response = GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    path = f"/{method.containing_service.full_name}/{method.name}"
    send = channel.unary_unary(path, request.SerializeToString, response.FromString)
    return send(request(**fields), metadata=metadata, timeout=90)

"""Quorate nodes on loopback, for benchmarks that end and start them."""
import http.client, json, os, random, signal, socket, tempfile
from pathlib import Path

from peers.common import Servers, until


def free_ports():
    """Ports that are free for TCP and UDP at the moment. They are below those that Linux gives to outgoing connections,
    so no connection takes the port of a node that is down or has yet to start."""
    ports = range(20000, 32768)
    for port in random.sample(ports, len(ports)):
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
            except OSError:
                continue
        yield port


class Nodes(Servers):
    """The nodes run until the `with` block ends. Their data and logs are in a temporary directory."""

    def __init__(self, binary, settings=(), folder=None, count=3):
        super().__init__(Path(tempfile.mkdtemp(prefix="quorate-", dir=folder)))
        self.binary, self.settings = binary, [part for one in settings for part in ("--set", one)]
        self.count, ports = count, free_ports()
        self.ports = [(next(ports), next(ports)) for _ in range(count)]
        self.processes = [None] * count

    def start_all(self):
        for i in range(self.count):
            self.start_node(i)
        for i in range(self.count):
            self.ready(i)

    def start_node(self, i):
        cluster, web = self.ports[i]
        name, seeds = f"n{i + 1}", ",".join(f"127.0.0.1:{cluster}" for cluster, _ in self.ports)
        self.processes[i] = self.start(
            name, self.binary, "node", "--name", name, "--listen", f"127.0.0.1:{cluster}", "--http", f"127.0.0.1:{web}",
            "--data-dir", self.folder / name, "--seeds", seeds, *self.settings,
            # The nodes share the cores, as those of `quorate dev` do.
            env={"TOKIO_WORKER_THREADS": str(max(2, os.cpu_count() // self.count))})

    def end_node(self, i, sign=signal.SIGKILL):
        self.processes[i].send_signal(sign)
        self.processes[i].wait()

    def url(self, i):
        return f"http://127.0.0.1:{self.ports[i][1]}"

    def call(self, i, method, path, body=None, timeout=5.0, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[i][1], timeout=timeout)
        try:
            connection.request(method, path, json.dumps(body) if body is not None else None,
                               {"content-type": "application/json", **(headers or {})})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or b"null")
        finally:
            connection.close()

    def ready(self, i):
        until(f"n{i + 1} is ready", lambda: self.call(i, "GET", "/readyz")[0] == 200)

    def all_shards_owned(self):
        """Waits until every node sees an owner for every shard."""
        for i in range(self.count):
            until("every shard has an owner", lambda: all(shard["owner"] is not None for shard in self.shards(i)))

    def shards(self, i):
        return self.call(i, "GET", "/admin/v1/shards")[1]["data"]

"""Quorate nodes on loopback. Each can be ended and started again."""
import contextlib, http.client, json, os, shutil, signal, ssl, tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from .ports import free_ports
from .processes import Servers
from .waiting import retry_until


class Nodes(Servers):
    """The nodes run until the `with` block ends. Their data and logs are in a temporary directory."""

    def __init__(self, binary, settings=(), folder=None, count=3, link_host="127.0.0.1"):
        super().__init__(Path(tempfile.mkdtemp(prefix="quorate-", dir=folder)))
        self.binary, self.settings = binary, [part for one in settings for part in ("--set", one)]
        self.count = count
        self.link_host = link_host
        self.ports = [(free_ports(1), free_ports(1)) for _ in range(count)]
        self.processes = [None] * count
        self.tls: ssl.SSLContext | None = None
        if any(one.startswith("http.tls.") for one in settings):
            self.tls = ssl.create_default_context(cafile=os.environ.get("QUORATE_CA_FILE"))

    def start_all(self):
        for i in range(self.count):
            self.start_node(i)
        for i in range(self.count):
            self.ready(i)

    def start_node(self, i):
        cluster, web = self.ports[i]
        name, seeds = f"n{i + 1}", ",".join(f"{self.link_host}:{cluster}" for cluster, _ in self.ports)
        self.processes[i] = self.start(
            name, self.binary, "node", "--name", name, "--listen", f"{self.link_host}:{cluster}",
            "--http", f"127.0.0.1:{web}", "--data-dir", self.folder / name, "--seeds", seeds, *self.settings,
            # The nodes share the cores, as those of `quorate dev` do.
            env={"TOKIO_WORKER_THREADS": str(max(2, os.cpu_count() // self.count))})

    def end_node(self, i, sign=signal.SIGKILL):
        self.processes[i].send_signal(sign)
        self.processes[i].wait()

    def url(self, i):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.ports[i][1]}"

    def connect(self, i: int, timeout: float = 5.0) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.ports[i][1], timeout=timeout, context=self.tls)
        return http.client.HTTPConnection("127.0.0.1", self.ports[i][1], timeout=timeout)

    def call(self, i, method, path, body=None, timeout=5.0, headers=None):
        connection = self.connect(i, timeout)
        try:
            connection.request(method, path, json.dumps(body) if body is not None else None,
                               {"content-type": "application/json", **(headers or {})})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or b"null")
        finally:
            connection.close()

    def ready(self, i):
        retry_until(f"n{i + 1} is ready", lambda: self.call(i, "GET", "/readyz")[0] == 200)

    def all_shards_owned(self):
        """Waits until every node sees an owner for every shard."""
        for i in range(self.count):
            retry_until("every shard has an owner", lambda: all(shard["owner"] is not None for shard in self.shards(i)))

    def shards(self, i):
        return self.call(i, "GET", "/admin/v1/shards")[1]["data"]


@contextlib.contextmanager
def ready_nodes(
    binary: str | Path, settings: Sequence[str] = (), folder: str | Path | None = None, count: int = 3,
    link_host: str = "127.0.0.1",
) -> Iterator[Nodes]:
    """Starts nodes, and waits until each shard has an owner. Their data and logs stay only after a failure."""
    with Nodes(binary, settings, folder, count, link_host) as nodes:
        nodes.start_all()
        nodes.all_shards_owned()
        yield nodes
    shutil.rmtree(nodes.folder)

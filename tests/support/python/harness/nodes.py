"""Quorate nodes on loopback, for all tests and benchmarks in Python. Each can be ended and started again."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import signal
import ssl
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from .ports import free_ports
from .processes import Servers, Variables
from .waiting import retry_until


class Nodes(Servers):
    """The nodes run until the `with` block ends. Their data and logs are in a new directory within `folder`.

    Settings have the form `KEY=VALUE`. If they turn HTTPS on, calls trust `ca_file`, or else `QUORATE_CA_FILE`.
    """

    def __init__(
        self,
        binary: str | Path,
        settings: Sequence[str] = (),
        folder: str | Path | None = None,
        count: int = 3,
        link_host: str = "127.0.0.1",
        *,
        ca_file: Path | None = None,
        environment: Mapping[str, str] = os.environ,
    ) -> None:
        super().__init__(Path(tempfile.mkdtemp(prefix="quorate-", dir=folder)), environment)
        self.binary = binary
        self.settings = [part for one in settings for part in ("--set", one)]
        self.count = count
        self.link_host = link_host
        self.ports = [(free_ports(1), free_ports(1)) for _ in range(count)]
        self.processes: list[Any] = [None] * count
        """The latest `Popen` of each node, or `None` before its first start."""
        self.tls: ssl.SSLContext | None = None
        if any(one.startswith("http.tls.") for one in settings):
            self.tls = ssl.create_default_context(cafile=ca_file or os.environ.get("QUORATE_CA_FILE"))

    @contextlib.contextmanager
    def started(self) -> Iterator[Nodes]:
        """Yields ready nodes, and kills them at the end, so that no test waits for a drain. Their logs stay."""
        try:
            self.start_all()
            yield self
        finally:
            self.kill_all()

    def start_all(self) -> None:
        for i in range(self.count):
            self.start_node(i)
        for i in range(self.count):
            self.ready(i)

    def start_node(self, i: int) -> None:
        name = f"n{i + 1}"
        links = [f"{self.link_host}:{link}" for link, _ in self.ports]
        options = ["--name", name, "--listen", links[i], "--http", self.address(i), "--seeds", ",".join(links)]
        options += ["--data-dir", str(self.folder / name), *self.settings]
        # The nodes share the cores, as those of `quorate dev` do.
        threads = max(2, (os.cpu_count() or 1) // self.count)
        self.processes[i] = self.start(name, self.binary, "node", *options, env={"TOKIO_WORKER_THREADS": str(threads)})

    def end_node(self, i: int, sign: signal.Signals = signal.SIGKILL) -> None:
        self.processes[i].send_signal(sign)
        self.processes[i].wait()

    def address(self, i: int) -> str:
        return f"127.0.0.1:{self.ports[i][1]}"

    def url(self, i: int) -> str:
        return f"{'https' if self.tls else 'http'}://{self.address(i)}"

    @property
    def urls(self) -> list[str]:
        return [self.url(i) for i in range(self.count)]

    def log(self, i: int) -> str:
        return (self.folder / f"n{i + 1}.log").read_text(errors="replace")

    def connect(self, i: int, timeout: float = 5.0) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection(self.address(i), timeout=timeout, context=self.tls)
        return http.client.HTTPConnection(self.address(i), timeout=timeout)

    def call(
        self, i: int, method: str, path: str, body: Any = None, timeout: float = 5.0, headers: Variables | None = None
    ) -> tuple[int, Any]:
        """Returns the status and the JSON of the answer."""
        content = None if body is None else json.dumps(body)
        with contextlib.closing(self.connect(i, timeout)) as connection:
            connection.request(method, path, content, {"content-type": "application/json", **(headers or {})})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or b"null")

    def ready(self, i: int, probe: str = "/readyz", seconds: float = 60) -> None:
        """Waits until the probe succeeds. Fails at once if the node has ended."""

        def answers() -> bool:
            assert self.processes[i].poll() is None, f"n{i + 1} has ended:\n{self.log(i)[-2000:]}"
            return self.call(i, "GET", probe)[0] == 200

        retry_until(f"n{i + 1} answers {probe}; the logs are in {self.folder}", answers, seconds)

    def all_shards_owned(self) -> None:
        """Waits until every node sees an owner for every shard."""

        def are_owned() -> bool:
            return all(shard["owner"] is not None for i in range(self.count) for shard in self.shards(i))

        retry_until("every shard has an owner", are_owned)

    def shards(self, i: int) -> Any:
        return self.call(i, "GET", "/admin/v1/shards")[1]["data"]

    def owner(self, entity: str) -> int:
        """The index of the node that owns an entity, such as `task/tsk_mail.1`. The first node must run."""
        path = f"/admin/v1/entities/{entity}"
        node = retry_until(f"{entity} has an owner", lambda: self.call(0, "GET", path)[1].get("owner"))
        members = self.call(0, "GET", "/admin/v1/members")[1]["data"]
        name = next(member["name"] for member in members if member["node"] == node)
        return int(name.removeprefix("n")) - 1


@contextlib.contextmanager
def ready_nodes(
    binary: str | Path,
    settings: Sequence[str] = (),
    folder: str | Path | None = None,
    count: int = 3,
    link_host: str = "127.0.0.1",
) -> Iterator[Nodes]:
    """Starts nodes, and waits until each shard has an owner. Their data and logs stay only after a failure."""
    with Nodes(binary, settings, folder, count, link_host) as nodes:
        nodes.start_all()
        nodes.all_shards_owned()
        yield nodes
    shutil.rmtree(nodes.folder)

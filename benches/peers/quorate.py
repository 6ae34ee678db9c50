"""Three Quorate nodes on loopback."""

import contextlib
import os
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import tasks_load
from common import HERE, WARMUP_SECONDS, Figure, Load, order_loads, wrk
from harness.nodes import Nodes, ready_nodes
from harness.processes import Servers
from harness.waiting import retry_until
from scenarios.scale.measure import is_balanced
from sorted_files import with_counts
from support import ROOT, closed_loop

CLIENT = ROOT / "clients/python"
DEFAULT = "quorate"
ONE_SHARD = "quorate, one shard"
SETTINGS = {DEFAULT: [], ONE_SHARD: ["cluster.shards=1"]}


@contextlib.contextmanager
def running(folder: Path, binary: Path, system: str = DEFAULT) -> Iterator[Nodes]:
    folder.mkdir(parents=True, exist_ok=True)
    with ready_nodes(binary, SETTINGS[system], folder) as nodes:
        try:
            retry_until("each shard has its preferred owner", lambda: is_balanced(nodes))
            yield nodes
        finally:
            # Nobody needs the data, and a drain takes seconds.
            for process in nodes.processes:
                process.kill()


def urls(nodes: Nodes) -> str:
    return ",".join(nodes.urls)


def counted(nodes: Nodes, load: Callable[[], Figure]) -> Figure:
    return with_counts(nodes.folder / "n1", lambda: [load()])[0]


def orders(folder: Path, binary: Path, seconds: int, loads: list[Load], system: str = DEFAULT) -> Iterator[Figure]:
    """The workloads of `quorate bench`, on one cluster."""
    with running(folder, binary, system) as nodes:
        yield from order_loads(loads, seconds, lambda *load: counted(nodes, partial(bench, nodes, system, *load)))


def bench(nodes: Nodes, system: str, workload: str, clients: int, seconds: int, rate: int) -> Figure:
    report = closed_loop.bench(nodes.binary, urls(nodes), clients, seconds, WARMUP_SECONDS, workload, rate)
    latency = report["latency_ms"]
    return Figure(system, workload, clients, report["per_second"], latency["p50"], latency["p99"])


def writes(folder: Path, binary: Path, seconds: int, loads: list[Load]) -> Iterator[Figure]:
    """Documents of 300 bytes, as the etcd measurement writes them."""
    request = {"METHOD": "PUT", "PATH_": "/v1/documents/bench/KEY", "BODY": '{"text":"NOISE"}', "NOISE": "289"}
    with running(folder, binary) as nodes:
        for work, clients in loads:
            load = partial(wrk, DEFAULT, work, clients, seconds, nodes.url(0), HERE / "load.lua", **request)
            yield counted(nodes, load)


def tasks(folder: Path, binary: Path, python: Path, seconds: int, loads: list[Load]) -> Iterator[Figure]:
    """Tasks without work, with two worker processes."""
    # The client of this checkout takes precedence over the installed copy, which may be older.
    path = f"{HERE}:{CLIENT / 'src'}:{os.environ['PYTHONPATH']}"
    with running(folder, binary) as nodes, Servers(folder) as workers:
        env = {"QUORATE_URL": urls(nodes), "STARTS": str(folder / "starts"), "PYTHONPATH": path}
        for i in range(2):
            workers.start(f"worker-{i}", python.parent / "quorate-worker", "quorate_tasks:app", env=env, cwd=HERE)
        measure = partial(tasks_load.measure, DEFAULT, python, HERE / "quorate_tasks.py", env, seconds)
        for clients in sorted({clients for _, clients in loads}):
            yield from with_counts(nodes.folder / "n1", partial(measure, [("task", clients)]))

"""Three Quorate nodes on loopback, started as `quorate dev` does."""

import json
import os
from pathlib import Path
from urllib.request import urlopen

import tasks_load
from common import HERE, Figure, Load, wrk
from harness.processes import Servers
from harness.waiting import retry_until
from support import ROOT, closed_loop

CLIENT = ROOT / "clients/python"
PORT = 18080
URL = f"http://127.0.0.1:{PORT}"
NODES = ",".join(f"http://127.0.0.1:{PORT + i}" for i in range(3))


def start(servers: Servers, binary: Path) -> None:
    ports = ["--http", f"127.0.0.1:{PORT}", "--cluster-port", str(PORT + 100)]
    servers.start("quorate", binary, "dev", "--data-dir", servers.folder / "data", *ports)
    for i in range(3):
        retry_until(f"node {i + 1} is ready", lambda: urlopen(f"http://127.0.0.1:{PORT + i}/readyz").status == 200)


def orders(folder: Path, binary: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """The workloads of `quorate bench`."""
    with Servers(folder) as servers:
        start(servers, binary)
        return [bench(binary, workload, clients, seconds) for workload, clients in loads]


def bench(binary: Path, workload: str, clients: int, seconds: int) -> Figure:
    report = closed_loop.bench(binary, URL, clients, seconds, warmup=2, workload=workload)
    latency = report["latency_ms"]
    return Figure("quorate", workload, clients, report["per_second"], latency["p50"], latency["p99"])


def writes(folder: Path, binary: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """Documents of 300 bytes, as the etcd measurement writes them."""
    body = json.dumps({"text": "x" * 288})
    with Servers(folder) as servers:
        start(servers, binary)
        return [
            wrk(
                "quorate",
                "write",
                clients,
                seconds,
                URL,
                HERE / "load.lua",
                METHOD="PUT",
                PATH_="/v1/documents/bench/KEY",
                BODY=body,
            )
            for _, clients in loads
        ]


def tasks(folder: Path, binary: Path, python: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """Tasks without work, with two worker processes."""
    # The client of this checkout takes precedence over the installed copy, which may be older.
    path = f"{HERE}:{CLIENT / 'src'}:{os.environ['PYTHONPATH']}"
    env = {"QUORATE_URL": NODES, "STARTS": str(folder / "starts"), "PYTHONPATH": path}
    with Servers(folder) as servers:
        start(servers, binary)
        for i in range(2):
            servers.start(f"worker-{i}", python.parent / "quorate-worker", "quorate_tasks:app", env=env, cwd=HERE)
        return tasks_load.measure("quorate", python, HERE / "quorate_tasks.py", env, seconds, loads)

"""A workflow of three steps that do no work. A client starts one, waits for its result, and starts the next.

Each system runs the workflows in two Python processes. The clients of Quorate and of Restate are connections of wrk.
DBOS is a library, so its clients are threads in those two processes, and need no request."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import postgres
import quorate
import restate
from common import HERE, Figure, Load, wrk
from harness.processes import Servers, output
from harness.waiting import retry_until
from support.venvs import environment

DBOS, RESTATE = "DBOS + PostgreSQL", "Restate, Python SDK"
FOLDER = HERE / "workflows"
PROCESSES = 2
WARMUP_SECONDS = 2


def install(folder: Path) -> Path:
    """The interpreter for DBOS and Restate."""
    requirements = FOLDER / "requirements.txt"
    return environment(folder, "-r", requirements, version=requirements.read_text())


def on_quorate(folder: Path, binary: Path, python: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    with quorate.running(folder, binary) as nodes, Servers(folder) as servers:
        # The client of this checkout takes precedence over the installed copy, which may be older.
        env = {"QUORATE_URL": quorate.urls(nodes), "PYTHONPATH": str(quorate.CLIENT / "src")}
        for i in range(PROCESSES):
            worker = servers.start(
                f"worker-{i}", python.parent / "quorate-worker", "on_quorate:app", "--concurrency=64", env=env, cwd=FOLDER)
            retry_until(f"worker {i} has started", lambda: worker.poll() is not None or "serves" in (folder / f"worker-{i}.log").read_text())
        request = {"METHOD": "PUT", "PATH_": "/v1/workflows/three/KEY", "BODY": '{"input": {"args": [100]}}', "PREFER": "wait=25"}
        run = warmed_up("quorate", nodes.url(0), **request, EXPECT='"result":103')
        return [quorate.counted(nodes, partial(run, clients, seconds)) for _, clients in loads]


def on_restate(folder: Path, tools: Path, python: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """One node, which replicates nothing. It uses one connection for a deployment, so each process is one."""
    with Servers(folder) as servers:
        restate.start(servers, tools)
        for i in range(1, PROCESSES + 1):
            port = restate.SERVICE + i
            servers.start(f"service-{i}", python, FOLDER / "on_restate.py", f"three{i}", str(port), cwd=FOLDER)
            restate.register(port)
            retry_until("a workflow has run", lambda: restate.post(f"{restate.URL}/three{i}/first/run", "100"))
        # A workflow's key already makes the request idempotent, and Restate refuses a second key.
        run = warmed_up(RESTATE, restate.URL, PATH_="/threeTURN/KEY/run", BODY="100", EXPECT="103", NO_KEY="1")
        figures = [run(clients, seconds) for _, clients in loads]
        # Nobody needs the data, and a drain takes seconds.
        for process in servers.running:
            process.kill()
        return figures


def warmed_up(system: str, url: str, **request: str) -> Callable[[int, int], Figure]:
    """Warms the system up. Returns a function that measures it with so many clients for so many seconds."""

    def run(clients: int, length: int) -> Figure:
        return wrk(system, "workflow", clients, length, url, HERE / "load.lua", **request)

    run(4, WARMUP_SECONDS)
    return run


def on_dbos(folder: Path, python: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """Each commit waits for a synchronous replica."""
    env = {"DATABASE_URL": f"postgresql://postgres@127.0.0.1:{postgres.PRIMARY}/dbos"}

    def latencies_ms(name: str, clients: int, length: int) -> list[float]:
        notes = folder / f"{name}.json"
        output(python, FOLDER / "on_dbos.py", name, str(clients), str(length), notes, env=env, cwd=folder)
        return json.loads(notes.read_text())

    def run(clients: int) -> Figure:
        processes = min(PROCESSES, clients)
        with ThreadPoolExecutor(processes) as threads:
            parts = threads.map(lambda i: latencies_ms(f"process-{i}", clients // processes, seconds), range(processes))
            found = sorted(latency for part in parts for latency in part)
        return Figure(DBOS, "workflow", clients, len(found) / seconds, found[len(found) // 2], found[len(found) * 99 // 100])

    with postgres.running(folder, replicated=True):
        latencies_ms("schema", 1, 0)
        return [run(clients) for _, clients in loads]

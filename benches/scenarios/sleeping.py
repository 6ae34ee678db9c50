"""Measures the memory that sleeping workflows add to each of three nodes and to a worker.

    cargo build --release && benches/run sleeping [--workflows 100000]

Each workflow runs one step in a real worker, and then sleeps for a week. The first figures are taken after `--warm-up`
workflows have run to their end. Memory is the anonymous resident memory, so it leaves out the page cache. The last
figures are those of nodes that were started again: they show what the sleepers need without the caches of the load."""

import argparse
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from harness.nodes import ready_nodes
from harness.processes import output
from harness.waiting import retry_until
from support import ROOT
from support.python_app import PythonApp

PROGRAM = ROOT / "benches/support/apps/sleeping_workflows.py"
SETTLE_SECONDS = 15


def megabytes(pid: int) -> float:
    """Of a process and its descendants."""
    process = Path(f"/proc/{pid}")
    own = re.findall(r"RssAnon:\s+(\d+)", (process / "status").read_text())
    children = [int(child) for file in process.glob("task/*/children") for child in file.read_text().split()]
    return sum(map(int, own)) * 1024 / 1e6 + sum(map(megabytes, children))


def measure(processes: list["subprocess.Popen[bytes]"]) -> list[float]:
    # Checkpoints are written, and the allocator returns what is free.
    time.sleep(SETTLE_SECONDS)
    return [megabytes(process.pid) for process in processes]


def show(when: str, figures: list[float], before: list[float]) -> None:
    cells = (f"{now:.0f} MB ({now - first:+.0f})" for now, first in zip(figures, before, strict=True))
    print(f"| {when} | {' | '.join(cells)} |", flush=True)


def count(nodes: Any, status: str) -> int:
    time.sleep(0.2)  # Callers poll.
    kinds = nodes.call(0, "GET", "/v1/runs/kinds")[1].get("data", [])
    return sum(kind["counts"][status] for kind in kinds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--workflows", type=int, default=100_000)
    parser.add_argument("--warm-up", type=int, default=2000, help="workflows that end before the first measurement")
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    app = PythonApp(PROGRAM)
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder) as nodes:
        worker = app.start_worker(nodes, concurrency=128)

        def run(number: int, sleep: str, status: str) -> None:
            began = time.monotonic()
            output(app.python, PROGRAM, str(number), sleep, env=app.variables(nodes))
            retry_until(f"{number} workflows are {status}", lambda: count(nodes, status) == number, 3600)
            print(f"{number:,} workflows are {status} after {time.monotonic() - began:.0f} s", file=sys.stderr)

        run(args.warm_up, "1ms", "succeeded")
        before = measure([*nodes.processes, worker])
        run(args.workflows, "7d", "waiting")
        print("| | n1 | n2 | n3 | worker |\n|---|---|---|---|---|")
        show("no workflow sleeps", before, before)
        show(f"{args.workflows:,} sleep", measure([*nodes.processes, worker]), before)
        for i in range(3):
            nodes.end_node(i)
        nodes.start_all()
        retry_until("the workflows are counted again", lambda: count(nodes, "waiting") == args.workflows)
        show("after a restart of the nodes", measure([*nodes.processes, worker]), before)


if __name__ == "__main__":
    main()

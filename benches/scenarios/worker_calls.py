"""Counts the messages and system calls of a Python worker for one task, one workflow and one step. Needs strace.

    cargo build --release && benches/run worker_calls [--clients 64]

The counts are sums over the worker's supervisor and its child process."""

import argparse
import re
import shutil
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from uuid import uuid4

from harness.nodes import Nodes, ready_nodes
from support import ROOT
from support.python_app import PythonApp

PROGRAM = ROOT / "benches/support/apps/worker_calls_app.py"
FEW_STEPS, MANY_STEPS = 3, 13
# After the last result, the worker still reports it and asks for more work.
SETTLE_SECONDS = 0.5
# A call that another process interrupts has a second line, which begins with `<...`.
CALL = re.compile(r"^\d+ +(\w+)\((.*)", re.MULTILINE)
REQUEST = re.compile(r'\d+, "(GET|POST|PUT) /')


def run_task(nodes: Nodes) -> None:
    _, task = nodes.call(0, "POST", "/v1/tasks", {"queue": "numbers", "payload": {"task": "add_one", "args": [1]}})
    expect_result(nodes, f"/v1/tasks/{task['id']}", 2)


def run_workflow(nodes: Nodes, steps: int) -> None:
    path = f"/v1/workflows/count_to/{uuid4()}"
    nodes.call(0, "PUT", path, {"input": {"args": [steps]}})
    expect_result(nodes, path, steps)


def expect_result(nodes: Nodes, path: str, expected: int) -> None:
    _, body = nodes.call(0, "GET", path, timeout=30, headers={"prefer": "wait=25"})
    if body.get("result") != expected:
        raise SystemExit(f"error: {path} has not ended with {expected}: {body}; the logs are in {nodes.folder}")


def calls_during(trace: Path, operation: Callable[[], None], clients: int, count: int) -> list[tuple[str, str]]:
    """The names and arguments of the worker's calls during `count` operations."""
    with trace.open(errors="replace") as lines, ThreadPoolExecutor(clients) as threads:
        lines.read()
        list(threads.map(lambda _: operation(), range(count)))
        time.sleep(SETTLE_SECONDS)
        return CALL.findall(lines.read())


def count_by_kind(calls: list[tuple[str, str]]) -> Counter[str]:
    """The calls by name. Those that send are requests to a node, or messages to the other process."""

    def kind(name: str, arguments: str) -> str:
        if name != "sendto":
            return name
        return "request" if REQUEST.match(arguments) else "message"

    return Counter(kind(*call) for call in calls)


def show(row: str, calls: Counter[str], count: int) -> None:
    totals = (f"{number / count:>14.1f}" for number in (calls["request"], calls["message"], calls.total()))
    frequent = ", ".join(f"{name} {number / count:.1f}" for name, number in calls.most_common(4))
    print(f"{row:24}", *totals, f"  {frequent}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--clients", type=int, default=1, help="operations at a time")
    parser.add_argument("--count", type=int, default=500, help="operations of each kind")
    args = parser.parse_args()
    if not shutil.which("strace"):
        parser.error("counting needs strace")
    app = PythonApp(PROGRAM)
    with ready_nodes(args.binary, ["http.drain_delay=0s"], count=1) as nodes:
        trace = nodes.folder / "trace"
        trace.touch()
        # With -D, the worker is the started process, so it gets the signal to stop.
        strace = "strace", "-D", "-f", "-qq", "-o", str(trace)
        app.start_worker(nodes, concurrency=max(args.clients, 16), wrapper=strace)

        def measure(operation: Callable[[], None]) -> Counter[str]:
            # The first operations open connections and import modules, so they do not count.
            calls_during(trace, operation, args.clients, args.clients)
            return count_by_kind(calls_during(trace, operation, args.clients, args.count))

        print(" " * 24, *(f"{column:>14}" for column in ("requests", "messages", "system calls")), "  most frequent")
        show("task", measure(lambda: run_task(nodes)), args.count)
        short = measure(lambda: run_workflow(nodes, FEW_STEPS))
        show(f"workflow of {FEW_STEPS} steps", short, args.count)
        long = measure(lambda: run_workflow(nodes, MANY_STEPS))
        show("each further step", long - short, args.count * (MANY_STEPS - FEW_STEPS))


if __name__ == "__main__":
    main()

"""The processor time of an operation in two builds or with two settings, whose clusters run at the same time.

    benches/run compare BEFORE AFTER [--workload basket] [--rounds 5] [--seconds 8] [--clients 256]
    benches/run compare BINARY BINARY --before-set cluster.shards=3 --after-set cluster.shards=1

Prints for each side the processor time and the log entries of all nodes for one operation, the rate, and the peak memory
of the largest node. Each build uses its own default number of shards. AFTER runs `quorate bench` for both sides.
"""

import argparse
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from harness.waiting import wait_until
from scenarios.scale.usage import ORDERS
from support import work
from support.closed_loop import bench
from support.cost import READS, Cost, Totals
from support.python_app import CLIENT, PythonApp

BENCH_WORKLOADS = ["checkout", "basket", "place", "hot-sku", "read"]
WORKER_WORKLOADS = ["task", "workflow"]
# The load is longer than the measured time, because one cluster may begin later than the other.
MARGIN_SECONDS = 4


@dataclass(frozen=True)
class Side:
    binary: Path
    settings: list[str]
    client: Path


def measure(sides: list[Side], args: argparse.Namespace) -> list[Cost]:
    """Starts three new nodes for each side, and loads them."""
    with ExitStack() as stack:
        clusters = [
            stack.enter_context(ready_nodes(side.binary, ["http.drain_delay=0s", *side.settings])) for side in sides
        ]
        if args.workload in BENCH_WORKLOADS:
            return with_bench(clusters, args.after.resolve(), args.workload, args.clients, args.seconds)
        return with_workers(clusters, [PythonApp(work.PROGRAM, side.client) for side in sides], args)


def with_bench(clusters: list[Nodes], binary: Path, workload: str, clients: int, seconds: int) -> list[Cost]:
    def totals() -> list[Totals]:
        return [Totals.read(nodes, READS if workload == "read" else ORDERS) for nodes in clusters]

    def load(nodes: Nodes) -> None:
        bench(binary, nodes.url(0), clients, seconds + MARGIN_SECONDS, workload=workload)

    with ThreadPoolExecutor() as pool:
        loads = [pool.submit(load, nodes) for nodes in clusters]
        wait_until(
            "all clusters take requests, or a load has failed",
            lambda: all(one.requests > clients for one in totals()) or any(one.done() for one in loads),
        )
        first = totals()
        time.sleep(seconds)
        last = totals()
        for running in loads:
            running.result()
    sides = zip(clusters, first, last, strict=True)
    return [Cost.between(nodes, start, end, end.requests - start.requests) for nodes, start, end in sides]


def with_workers(clusters: list[Nodes], apps: list[PythonApp], args: argparse.Namespace) -> list[Cost]:
    """Measures until the last result, so that no operation counts only in part."""

    def load(app: PythonApp, nodes: Nodes) -> Cost:
        first = Totals.read(nodes)
        if args.workload == "task":
            count = work.tasks(app, nodes, args.clients, args.seconds)
        else:
            count = work.workflows(nodes, args.clients, args.seconds)
        return Cost.between(nodes, first, Totals.read(nodes), count)

    with ThreadPoolExecutor() as pool:
        list(pool.map(work.start_workers, apps, clusters))
        return list(pool.map(load, apps, clusters))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    for side in ("before", "after"):
        add(side, type=Path)
        add(f"--{side}-set", action="append", default=[], metavar="KEY=VALUE", help="as --set of quorate node")
        add(f"--{side}-client", type=Path, default=CLIENT, metavar="DIR", help="clients/python of another checkout")
    add("--workload", choices=BENCH_WORKLOADS + WORKER_WORKLOADS, default="checkout")
    add("--rounds", type=int, default=5)
    add("--seconds", type=int, default=8)
    add("--clients", type=int, default=256)
    args = parser.parse_args()
    for client in (args.before_client, args.after_client):
        if not (client / "src/quorate_client").is_dir():
            parser.error(f"{client} has no src/quorate_client")
    sides = [
        Side(args.before.resolve(), args.before_set, args.before_client.resolve()),
        Side(args.after.resolve(), args.after_set, args.after_client.resolve()),
    ]
    ratios = []
    for turn in range(args.rounds):
        # Each side starts first in every second round.
        step = 1 if turn % 2 == 0 else -1
        before, after = measure(sides[::step], args)[::step]
        ratios.append(after.cpu_ms / before.cpu_ms)
        print(f"before {before} | after {after} | ratio {ratios[-1]:.3f}", flush=True)
    print(f"median ratio {statistics.median(ratios):.3f}")


if __name__ == "__main__":
    main()

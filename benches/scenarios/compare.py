"""The processor time of an order in two builds, whose clusters run at the same time.

benches/run compare BEFORE AFTER [--rounds 5] [--seconds 8] [--clients 256]
"""

import argparse
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from harness.waiting import retry_until
from scenarios.scale.usage import Counters
from support.closed_loop import bench

# The load is longer than the measured time, because one cluster may begin later than the other.
MARGIN_SECONDS = 4


def usage(nodes: Nodes) -> tuple[float, float]:
    """The processor seconds of all nodes, with the kernel's, and their confirmed orders."""
    counters = [Counters.read(process.pid, nodes.url(at)) for at, process in enumerate(nodes.processes)]
    return sum(one.cpu_seconds for one in counters), sum(one.orders for one in counters)


def seconds_per_order(builds: list[Path], load: Path, clients: int, seconds: int) -> list[float]:
    """Starts three new nodes of each build, and loads them with the `bench` command of `load`."""
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        clusters = [stack.enter_context(ready_nodes(build, ["http.drain_delay=0s"])) for build in builds]
        loads = [pool.submit(bench, load, nodes.url(0), clients, seconds + MARGIN_SECONDS) for nodes in clusters]
        retry_until("all clusters take orders", lambda: all(usage(nodes)[1] > clients for nodes in clusters))
        first = [usage(nodes) for nodes in clusters]
        time.sleep(seconds)
        last = [usage(nodes) for nodes in clusters]
        for running in loads:
            running.result()
    return [(end[0] - start[0]) / (end[1] - start[1]) for start, end in zip(first, last, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("before", type=Path)
    parser.add_argument("after", type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=8)
    parser.add_argument("--clients", type=int, default=256)
    args = parser.parse_args()
    builds = [args.before.resolve(), args.after.resolve()]
    ratios = []
    for turn in range(args.rounds):
        # Each build starts first in every second round.
        step = 1 if turn % 2 == 0 else -1
        before, after = seconds_per_order(builds[::step], builds[0], args.clients, args.seconds)[::step]
        ratios.append(after / before)
        print(f"before {before * 1000:.3f} ms, after {after * 1000:.3f} ms, ratio {ratios[-1]:.3f}", flush=True)
    print(f"median ratio {statistics.median(ratios):.3f}")


if __name__ == "__main__":
    main()

"""Rate, processor time, disk, memory and restart time with each state engine, in turns on the same machine.

    benches/run engines BINARY [--rounds 1] [--orders 20000 | --seconds 25] [--clients 256]

Both engines get about the same number of orders, because disk, memory and the restart depend on it. Processor time is
that of all three nodes. The disk is one node's state, without its journal. The restart lasts from a node's start after
SIGKILL until it is ready.
"""

import argparse
import statistics
import time
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from harness.waiting import wait_until
from scenarios.scale.usage import cpu_seconds
from support.cost import Cost, Totals

ENGINES = ["runs", "sled"]
LOAD_SECONDS_MAX = 3600
RATE = "orders per second"


def measure(engine: str, args: argparse.Namespace) -> dict[str, float]:
    with ready_nodes(args.binary.resolve(), ["http.drain_delay=0s", f"storage.state_engine={engine}"]) as nodes:
        first, last = place_orders(nodes, args)
        cost = Cost.between(nodes, first, last, last.requests - first.requests)
        nodes.end_node(0)
        disk_mib = state_mib(nodes.folder / "n1")
        began = time.monotonic()
        nodes.start_node(0)
        nodes.ready(0)
        return {
            "orders": last.requests,
            RATE: cost.per_second,
            "processor time per order, ms": cost.cpu_ms,
            "state on one node's disk, MiB": disk_mib,
            "peak memory of a node, MiB": cost.memory_mib,
            "restart, s": time.monotonic() - began,
            "processor time of the restart, s": cpu_seconds(nodes.processes[0].pid),
        }


def place_orders(nodes: Nodes, args: argparse.Namespace) -> tuple[Totals, Totals]:
    """Returns the totals after the first orders, and after the last ones."""
    options = [f"--url={nodes.url(0)}", f"--concurrency={args.clients}", f"--duration={LOAD_SECONDS_MAX}s"]
    load = nodes.start("load", nodes.binary, "bench", *options)

    def has_orders(count: float) -> bool:
        if load.poll() is not None:
            raise RuntimeError(f"the load has ended early; the logs are in {nodes.folder}")
        return Totals.read(nodes).requests >= count

    wait_until("the first orders are confirmed", lambda: has_orders(1))
    first = Totals.read(nodes)
    time.sleep(args.seconds)
    goal = max(first.requests + 1, 0 if args.seconds else args.orders)
    wait_until("all orders are confirmed", lambda: has_orders(goal), LOAD_SECONDS_MAX, pause=0.25)
    last = Totals.read(nodes)
    load.terminate()
    return first, last


def state_mib(data: Path) -> float:
    files = [*data.glob("runs/**/*"), *data.glob("sled/**/*")]
    return sum(file.stat().st_blocks * 512 for file in files) / 2**20


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rounds", type=int, default=1, help="the table has the medians")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--orders", type=int, default=20_000)
    length.add_argument("--seconds", type=int, default=0, help="give both engines the same time instead")
    parser.add_argument("--clients", type=int, default=256)
    args = parser.parse_args()
    rounds = []
    for turn in range(args.rounds):
        # Each engine goes first in every second round.
        rounds.append({engine: measure(engine, args) for engine in (ENGINES if turn % 2 == 0 else ENGINES[::-1])})
        print(", ".join(f"{engine} {rounds[-1][engine][RATE]:.0f}/s" for engine in ENGINES), flush=True)
    print("| | runs | sled | sled/runs |\n|---|---|---|---|")
    for name in rounds[0]["runs"]:
        runs, sled = (statistics.median(one[engine][name] for one in rounds) for engine in ENGINES)
        digits = 2 if runs < 10 else 0
        print(f"| {name} | {runs:,.{digits}f} | {sled:,.{digits}f} | {sled / runs:.2f} |")


if __name__ == "__main__":
    main()

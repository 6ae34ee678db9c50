"""Confirmed orders per second of two builds, in turns on the same machine.

benches/run compare BEFORE AFTER [--rounds 5] [--seconds 8] [--clients 256]
"""

import argparse
import statistics
from pathlib import Path

from harness.nodes import ready_nodes
from support.closed_loop import bench


def orders_per_second(binary: Path, load: Path, clients: int, seconds: int, settings: tuple[str, ...] = ()) -> float:
    """Starts three new nodes of `binary`, and loads them with the `bench` command of `load`."""
    with ready_nodes(binary, ["http.drain_delay=0s", *settings]) as nodes:
        return float(bench(load, nodes.url(0), clients, seconds, warmup=2)["per_second"])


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
        # Each build goes first in every second round.
        order = [0, 1] if turn % 2 == 0 else [1, 0]
        rates = {at: orders_per_second(builds[at], builds[0], args.clients, args.seconds) for at in order}
        ratios.append(rates[1] / rates[0])
        print(f"before {rates[0]:.0f}/s, after {rates[1]:.0f}/s, ratio {ratios[-1]:.3f}", flush=True)
    print(f"median ratio {statistics.median(ratios):.3f}")


if __name__ == "__main__":
    main()

"""Confirmed orders per second with each state engine, in turns on the same machine.

benches/run engines BINARY [--rounds 2] [--seconds 25] [--clients 256]

The state is written at checkpoints, so a turn must be long enough for several of them.
"""

import argparse
import statistics
from pathlib import Path

from harness.nodes import ready_nodes
from support.closed_loop import bench

ENGINES = ["runs", "sled"]


def orders_per_second(binary: Path, engine: str, clients: int, seconds: int) -> float:
    with ready_nodes(binary, ["http.drain_delay=0s", f"storage.state_engine={engine}"]) as nodes:
        return float(bench(binary, nodes.url(0), clients, seconds, warmup=2)["per_second"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=int, default=25)
    parser.add_argument("--clients", type=int, default=256)
    args = parser.parse_args()
    binary = args.binary.resolve()
    ratios = []
    for turn in range(args.rounds):
        # Each engine goes first in every second round.
        order = ENGINES if turn % 2 == 0 else ENGINES[::-1]
        rates = {engine: orders_per_second(binary, engine, args.clients, args.seconds) for engine in order}
        ratios.append(rates["sled"] / rates["runs"])
        print(f"runs {rates['runs']:.0f}/s, sled {rates['sled']:.0f}/s, sled/runs {ratios[-1]:.2f}", flush=True)
    print(f"median sled/runs {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()

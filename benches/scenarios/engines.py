"""Confirmed orders per second with each state engine, in turns on the same machine.

benches/run engines BINARY [--rounds 2] [--seconds 25] [--clients 256]

The state is written at checkpoints, so a turn must be long enough for several of them.
"""

import argparse
import statistics
from pathlib import Path

from scenarios.compare import orders_per_second

ENGINES = ["runs", "sled"]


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
        rates = {
            engine: orders_per_second(binary, binary, args.clients, args.seconds, (f"storage.state_engine={engine}",))
            for engine in order
        }
        ratios.append(rates["sled"] / rates["runs"])
        print(f"runs {rates['runs']:.0f}/s, sled {rates['sled']:.0f}/s, sled/runs {ratios[-1]:.2f}", flush=True)
    print(f"median sled/runs {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()

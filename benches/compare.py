#!/usr/bin/env python3
"""Confirmed orders per second of two builds, in turns on the same machine.

python3 benches/compare.py BEFORE AFTER [--rounds 5] [--seconds 8] [--clients 256]
"""

import argparse
import json
import shutil
import statistics
import subprocess
from pathlib import Path

from local import Nodes


def orders_per_second(binary: Path, load: Path, clients: int, seconds: int, settings: tuple[str, ...] = ()) -> float:
    """Starts three new nodes of `binary`, and loads them with the `bench` command of `load`."""
    nodes = Nodes(binary, ["http.drain_delay=0s", *settings])
    try:
        with nodes:
            nodes.start_all()
            nodes.all_shards_owned()
            return load_with_orders(load, nodes.url(0), clients, seconds, warmup_seconds=2)
    finally:
        shutil.rmtree(nodes.folder, ignore_errors=True)


def load_with_orders(binary: Path, url: str, clients: int, seconds: int, *, warmup_seconds: int) -> float:
    """Runs the `bench` command of `binary`, and returns the confirmed orders per second."""
    options = ["--workload", "checkout", "--concurrency", str(clients), "--duration", f"{seconds}s"]
    command = [str(binary), "bench", "--url", url, "--warmup", f"{warmup_seconds}s", "--json", "-", *options]
    text = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    report = json.loads(text[text.index("{") :])
    if report["failed"] or report["unanswered"]:
        raise RuntimeError(f"{url}: requests failed: {report['errors']}")
    return float(report["per_second"])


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

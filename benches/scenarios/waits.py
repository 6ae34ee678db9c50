"""Counts the consecutive round trips and syncs that one operation waits for, in the simulation.

Each count must keep its budget in waits.toml.

benches/run waits [ROW...] [--binary SIMULATION]
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tomllib
from support import ROOT

COLUMNS = ["trips_alone", "trips_with_8", "syncs_alone", "syncs_with_8"]


def count(binary: Path, arguments: str) -> list[float]:
    with tempfile.TemporaryDirectory() as folder:
        command = [str(binary), "waits", *arguments.split(), folder]
        done = subprocess.run(command, env={"BUG": "none"}, check=False, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{done.stderr[-4000:]}\nerror: `waits {arguments}` failed")
    counts = json.loads(done.stdout)
    return [counts[column] for column in COLUMNS]


def main() -> None:
    rows = tomllib.loads((ROOT / "benches/waits.toml").read_text())
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", default=list(rows), help=", ".join(rows))
    parser.add_argument("--binary", type=Path, help="a build of the simulation; by default, this source is built")
    args = parser.parse_args()
    if unknown := [row for row in args.rows if row not in rows]:
        parser.error(f"there is no row {unknown[0]}; choose from {', '.join(rows)}")
    if not args.binary:
        subprocess.run([ROOT / "sim/bugs/cargo", "build", "--locked"], check=True)
    binary = (args.binary or ROOT / "target/bugs/target/debug/sim").resolve()

    errors = []
    print(" " * 20, *(f"{column:>14}" for column in COLUMNS))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        measured = pool.map(lambda row: count(binary, rows[row]["arguments"]), args.rows)
        for row, counts in zip(args.rows, measured, strict=True):
            print(f"{row:20}", *(f"{number:14.2f}" for number in counts), flush=True)
            for column, number, budget in zip(COLUMNS, counts, rows[row]["budgets"], strict=True):
                if number > budget:
                    errors.append(f"error: {row}.{column} is {number:.2f}, and its budget is {budget}")
    if errors:
        sys.exit("\n".join([*errors, "If the change is meant, edit benches/waits.toml."]))


if __name__ == "__main__":
    main()

"""Counts the instructions, allocations and written bytes of one operation.

Instructions and written bytes must keep their budgets in budgets.toml.

benches/run counts [ROW...] [--binary SIMULATION]
"""

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tomllib
from support import ROOT

PROFILES = ROOT / "target/counts"
# A count may differ from its budget by this share. A larger gain must lower the budget, or it could be lost unnoticed.
TOLERANCE = 0.03
COLUMNS = ["instructions", "allocations", "allocated_bytes", "written_bytes", "log_entries"]


def count(binary: Path, row: str, arguments: str) -> dict[str, float]:
    """The counts of all nodes for one operation."""
    profile = PROFILES / f"{row}.callgrind"
    # Valgrind's default scheduler writes to a pipe, which would count as written bytes.
    callgrind = ["valgrind", "--quiet", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no"]
    with tempfile.TemporaryDirectory(dir=PROFILES) as folder:
        command = [*callgrind, f"--callgrind-out-file={profile}", str(binary), "count", *arguments.split(), folder]
        variables = {"PATH": os.environ["PATH"], "BUG": "none"}
        done = subprocess.run(command, env=variables, check=False, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{done.stderr[-4000:]}\nerror: the row {row} failed")
    instructions = int(profile.read_text().rpartition("totals:")[2])
    totals = json.loads(done.stdout) | {"instructions": instructions}
    return {column: totals[column] / totals["operations"] for column in COLUMNS}


def shown(number: float) -> str:
    return f"{number:_.0f}" if number >= 100 else f"{number:.3g}"


def main() -> None:
    budgets = tomllib.loads((ROOT / "benches/budgets.toml").read_text())
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", default=list(budgets), help=", ".join(budgets))
    parser.add_argument("--binary", type=Path, help="a build of the simulation; by default, this source is built")
    args = parser.parse_args()
    if unknown := [row for row in args.rows if row not in budgets]:
        parser.error(f"there is no row {unknown[0]}; choose from {', '.join(budgets)}")
    if platform.machine() != "x86_64" or not shutil.which("valgrind"):
        sys.exit("error: counting needs valgrind, on Linux for x86-64")
    if not args.binary:
        subprocess.run([ROOT / "sim/bugs/cargo", "build", "--locked"], check=True)
    binary = (args.binary or ROOT / "target/bugs/target/debug/sim").resolve()
    PROFILES.mkdir(parents=True, exist_ok=True)

    def count_row(row: str) -> tuple[str, dict[str, float]]:
        return row, count(binary, row, budgets[row].pop("arguments"))

    errors = []
    print(" " * 16, *(f"{column:>16}" for column in COLUMNS))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for row, counts in pool.map(count_row, args.rows):
            print(f"{row:16}", *(f"{shown(number):>16}" for number in counts.values()), flush=True)
            for column, budget in budgets[row].items():
                change = counts[column] / budget - 1
                if abs(change) > TOLERANCE:
                    errors.append(f"error: {row}.{column} is {shown(counts[column])}, {change:+.1%} from its budget")
    if errors:
        sys.exit("\n".join([*errors, f"Profiles are in {PROFILES}. If the change is meant, edit benches/budgets.toml."]))


if __name__ == "__main__":
    main()

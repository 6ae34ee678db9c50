"""Offers multiples of the capacity in an open loop, judges the goals, and draws the result.

    benches/run overload
    benches/run overload --only orders --factors 2 --seconds 8 --kill
    benches/run overload --before OLDER_BINARY

The exit code is 1 if a goal is missed. benches/README.md explains the columns."""

import argparse
import json
import statistics
import sys
from dataclasses import asdict, replace
from pathlib import Path

from harness.processes import output
from scenarios.overload import report
from scenarios.overload.figures import Overload
from scenarios.overload.measure import LOADS, Plan, capacity, overload
from support import ROOT
from support.venvs import environment


def main() -> None:
    args = arguments()
    plan = Plan(args.binary, args.generator or args.binary, args.seconds, args.nice, args.memory_max, args.kill)
    is_met = compare(plan, args) if args.before else offer(plan, args)
    sys.exit(0 if is_met else 1)


def offer(plan: Plan, args: argparse.Namespace) -> bool:
    """Stores the figures after each overload, so that a failure loses none."""
    args.folder.mkdir(parents=True, exist_ok=True)
    stored = args.folder / "figures.json"
    overloads: list[Overload] = []
    for load in args.only:
        highest = capacity(plan, load)
        print(f"{load}: capacity {highest}", flush=True)
        for factor in args.factors:
            overloads.append(overload(plan, load, highest, factor))
            print(report.summary(overloads[-1]), flush=True)
            stored.write_text(json.dumps([asdict(one) for one in overloads], indent=1) + "\n")
    goals = report.goals(overloads, plan.memory_max_mib)
    text = f"{report.table(overloads)}\n{report.goals_table(goals)}"
    (args.folder / "table.md").write_text(text)
    print(f"\n{text}", end="", flush=True)
    # One factor gives no curve.
    if len(args.factors) > 1 and not args.no_chart:
        python = environment(ROOT / "target/scale/venv", "matplotlib")
        output(python, "-m", "scenarios.overload.chart", stored, args.folder / "chart.svg")
    return not any(goal.missed for goal in goals)


def compare(plan: Plan, args: argparse.Namespace) -> bool:
    plans = [replace(plan, binary=args.before), plan]
    is_met = True
    for load in args.only:
        ratios = []
        for turn in range(args.rounds):
            # Each build is the first in every second round.
            step = 1 if turn % 2 == 0 else -1
            before, after = [capacity(one, load, plan.seconds) for one in plans[::step]][::step]
            ratios.append(after.per_second / before.per_second)
            print(f"{load}: before {before} | after {after} | ratio {ratios[-1]:.3f}", flush=True)
        ratio = statistics.median(ratios)
        verdict = "met" if ratio >= report.RATE_RATIO_MIN else "MISSED"
        print(f"{load}: median ratio of the highest rates {ratio:.3f}; at least {report.RATE_RATIO_MIN}: {verdict}")
        is_met = is_met and ratio >= report.RATE_RATIO_MIN
    return is_met


def numbers(text: str) -> list[float]:
    return [float(part) for part in text.split(",")]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="benches/run overload", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--binary", type=Path, default=ROOT / "target/release/quorate")
    add("--generator", type=Path, metavar="BINARY", help="runs quorate bench, if --binary is too old for that")
    add("--only", type=lambda text: text.split(","), default="orders,tasks,documents", help=f"of: {','.join(LOADS)}")
    add("--factors", type=numbers, default="0.5,1,1.3,2,5", help="multiples of the capacity; default: %(default)s")
    add("--seconds", type=int, default=12, help="of an overload, or of a round of --before; default: %(default)s")
    add("--kill", action="store_true", help="kill the busiest node in the middle of each overload")
    add("--before", type=Path, metavar="BINARY", help="only compare the highest rates of this build and of --binary")
    add("--rounds", type=int, default=3, help="of --before; default: %(default)s")
    add("--memory-max", type=int, metavar="MIB", help="set node.memory_max, and judge the peak memory against it")
    add("--nice", type=int, choices=range(20), default=10, metavar="0..19", help="of the nodes; default: %(default)s")
    add("--folder", type=Path, default=ROOT / "target/overload", help="for the results")
    add("--no-chart", action="store_true", help="the chart needs matplotlib, which is installed from PyPI")
    args = parser.parse_args()
    if missing := [file for file in (args.binary, args.generator, args.before) if file and not file.is_file()]:
        parser.error(f"{missing[0]} does not exist")
    if unknown := set(args.only) - set(LOADS):
        parser.error(f"--only: {min(unknown)!r} is not one of {', '.join(LOADS)}")
    if not all(0 < factor <= 100 for factor in args.factors):
        parser.error("--factors must be above 0, and at most 100")
    if min(args.seconds, args.rounds) < 1:
        parser.error("--seconds and --rounds must be at least 1")
    if args.memory_max is not None and args.memory_max < 256:
        parser.error("--memory-max must be at least 256")
    if args.before and args.kill:
        parser.error("--before measures no overload, so it takes no --kill")
    args.binary = args.binary.resolve()
    args.generator = args.generator and args.generator.resolve()
    args.before = args.before and args.before.resolve()
    return args


if __name__ == "__main__":
    main()

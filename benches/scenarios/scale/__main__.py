"""Runs clusters of several sizes on this machine, and writes table.md, figures.json and chart.svg.

    cargo build --release && benches/run scale

benches/README.md explains the columns."""

import argparse
from pathlib import Path

from harness.processes import output
from scenarios.scale import figures
from scenarios.scale.figures import Figures, Shape
from scenarios.scale.measure import PARTS, Plan, measure
from support import ROOT
from support.venvs import environment

SHAPES = ["3", "6", "9", "24"]


def main() -> None:
    args = arguments()
    args.folder.mkdir(parents=True, exist_ok=True)
    stored = args.folder / "figures.json"
    runs = [run for file in args.join for run in figures.read(file)] if args.join else measure_all(args, stored)
    figures.write(stored, runs)
    table = figures.table(figures.medians(runs))
    (args.folder / "table.md").write_text(table)
    print(table, end="", flush=True)
    if not args.no_chart:
        python = environment(ROOT / "target/scale/venv", "matplotlib")
        output(python, "-m", "scenarios.scale.chart", stored, args.folder / "chart.svg")


def measure_all(args: argparse.Namespace, stored: Path) -> list[Figures]:
    """Stores the figures after each cluster, so that a failure loses none."""
    plan = Plan(generator=args.binary[0], parts=args.only, seconds=args.seconds, settings=args.set)
    builds = [(binary, has_feed) for binary in args.binary for has_feed in ([False, True] if args.feed else [False])]
    runs = []
    for turn in range(args.rounds):
        for shape in args.shapes:
            # The builds run in reverse order in every second round.
            for binary, has_feed in builds if turn % 2 == 0 else builds[::-1]:
                runs.append(measure(binary, shape, plan, has_feed))
                print(runs[-1].summary(), flush=True)
                figures.write(stored, runs)
    return runs


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="benches/run scale", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("shapes", nargs="*", metavar="NODES[:SHARDS[:CONNECTIONS]]", help=f"default: {' '.join(SHAPES)}")
    add("--binary", type=Path, action="append", help="may be repeated; the first one generates all load")
    add("--only", type=lambda text: text.split(","), default=PARTS, help=f"some of: {','.join(PARTS)}")
    add("--seconds", type=int, default=8, help="length of the measurement under load")
    add("--rounds", type=int, default=1, help="the table has the medians")
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="as of quorate node")
    add("--feed", action="store_true", help="measure each build with the feed of changes on, too")
    add("--folder", type=Path, default=ROOT / "target/scale", help="for the results")
    add("--join", type=Path, nargs="+", metavar="FIGURES.json", help="measure nothing, and report these runs as one")
    add("--no-chart", action="store_true", help="the chart needs matplotlib, which is installed from PyPI")
    args = parser.parse_args()
    if args.join and args.shapes:
        parser.error("--join measures nothing, so it takes no shapes")
    args.binary = args.binary or [ROOT / "target/release/quorate"]
    if missing := [file for file in args.join or args.binary if not file.is_file()]:
        parser.error(f"{missing[0]} does not exist")
    if unknown := set(args.only) - set(PARTS):
        parser.error(f"--only: {min(unknown)!r} is not one of {', '.join(PARTS)}")
    if min(args.seconds, args.rounds) < 1:
        parser.error("--seconds and --rounds must be at least 1")
    try:
        args.shapes = [Shape.parse(text) for text in args.shapes or SHAPES]
    except ValueError as error:
        parser.error(str(error))
    return args


if __name__ == "__main__":
    main()

"""Writes the figures of all rounds, and tables of their medians and ranges."""

import json
import statistics
from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path

from common import AT_HALF, Figure
from rows import Row, Side

Rounds = list[list[Figure]]


def write(folder: Path, rows: list[Row], rounds: Rounds) -> None:
    """Writes figures.json, table.md, and bars.json for the chart. A measurement may be missing in any round."""
    figures = [{"round": number, **asdict(figure)} for number, found in enumerate(rounds, 1) for figure in found]
    (folder / "figures.json").write_text(json.dumps(figures, indent=1))
    rates = [row for row in rows if not row.ours.work.endswith(AT_HALF)]
    waits = [row for row in rows if row not in rates or row.ours.work in ("task", "workflow")]
    tables = [rate_table(rates, rounds), latency_table(waits, rounds), storage_table(rows, rounds)]
    (folder / "table.md").write_text("\n".join(filter(None, tables)))
    bars = []
    for row in rates:
        if row.theirs and (found := ratios(row.ours, row.theirs, rounds)):
            label = f"{row.what} ({clients(row.ours, rounds)}) : {row.theirs.system} ({clients(row.theirs, rounds)})"
            bars.append({"label": label, "ratio": statistics.median(found)})
    (folder / "bars.json").write_text(json.dumps(bars))


def rate_table(rows: list[Row], rounds: Rounds) -> str:
    lines = []
    for row in rows:
        line = [row.what, clients(row.ours, rounds), rate(row.ours, rounds)]
        if row.theirs:
            found = ratios(row.ours, row.theirs, rounds)
            line += [row.theirs.system, clients(row.theirs, rounds), rate(row.theirs, rounds)]
            line += [spread(found, 2), str(len(found))]
        lines.append(line)
    return table(["work", "clients", "Quorate, per s", "other system", "clients", "per s", "ratio", "rounds"], lines)


def latency_table(rows: list[Row], rounds: Rounds) -> str:
    lines = []
    for side, what in {side: row.what for row in rows for side in row.sides()}.items():
        title = "from `delay` to the start of a task" if side.work == "task" else what
        found = best(side, rounds).values()
        waits = [spread((one.p50_ms for one in found), 1), spread((one.p99_ms for one in found), 1)]
        lines.append([title, side.system, clients(side, rounds), rate(side, rounds), *waits])
    return table(["latency", "system", "clients", "per s", "median, ms", "p99, ms"], lines)


def storage_table(rows: list[Row], rounds: Rounds) -> str:
    lines = []
    for side, what in {row.ours: row.what for row in rows}.items():
        found = best(side, rounds).values()
        lines.append([what, clients(side, rounds), spread(one.checkpoints for one in found)])
        lines[-1].append(spread(one.merges for one in found))
    return table(["one node of Quorate during the load", "clients", "checkpoints", "merges of 1 MiB or more"], lines)


def best(side: Side, rounds: Rounds) -> dict[int, Figure]:
    """The figure with the highest rate, by round. Leaves out a round in which one of the side's loads has failed."""
    expected = 1 if side.work.endswith(AT_HALF) else len(side.clients)
    by_round = {}
    for number, figures in enumerate(rounds):
        of_work = [one for one in figures if one.system == side.system and one.work == side.work]
        found = [one for one in of_work if one.clients in side.clients]
        if len(found) == expected:
            by_round[number] = max(found, key=lambda one: one.per_second)
    return by_round


def ratios(ours: Side, theirs: Side, rounds: Rounds) -> list[float]:
    other = best(theirs, rounds)
    return [one.per_second / other[number].per_second for number, one in best(ours, rounds).items() if number in other]


def clients(side: Side, rounds: Rounds) -> str:
    return " or ".join(map(str, sorted({one.clients for one in best(side, rounds).values()})))


def rate(side: Side, rounds: Rounds) -> str:
    return spread(one.per_second for one in best(side, rounds).values())


def spread(values: Iterable[float | None], digits: int = 0) -> str:
    """The median, and the range if there are several values."""
    known = [value for value in values if value is not None]
    if not known:
        return "not measured"
    median = f"{statistics.median(known):,.{digits}f}"
    return median if len(known) == 1 else f"{median} ({min(known):,.{digits}f} to {max(known):,.{digits}f})"


def table(headings: list[str], lines: list[list[str]]) -> str:
    if not lines:
        return ""
    return "".join(f"| {' | '.join(cells)} |\n" for cells in [headings, ["---"] * len(headings), *lines])

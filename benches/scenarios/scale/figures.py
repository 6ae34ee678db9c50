"""The figures of a cluster: as JSON, and as a table."""

import json
import re
import statistics
from dataclasses import asdict, dataclass
from pathlib import Path

SHARDS_PER_NODE = 2
CONNECTIONS_PER_NODE = 85
# With more connections, the requests of a small machine wait for many seconds.
CONNECTIONS_MAX = 765

# The name of each value, its heading in the table, and its format.
COLUMNS = [
    ("orders_per_second", "orders", "{:,.0f}/s"),
    ("order_cpu_ms", "processor time", "{:.2f} ms"),
    ("order_cpu_ratio", "ratio", "{:.2f}"),
    ("order_entries", "log entries", "{:.2f}"),
    ("order_switches", "context switches", "{:.1f}"),
    ("busiest_share", "busiest node", "{:.1%}"),
    ("busiest_ratio", "of an even share", "{:.2f}"),
    ("failed_requests", "failed requests", "{:,.0f}"),
    ("other_cores", "other processes", "{:.0%}"),
    ("idle_cores", "idle", "{:.1%}"),
    ("forming_s", "forming", "{:.1f} s"),
    ("failover_s", "failover", "{:.2f} s"),
]


@dataclass(frozen=True)
class Shape:
    """The size of a cluster and of its load."""

    nodes: int
    shards: int
    connections: int

    @staticmethod
    def parse(text: str) -> "Shape":
        if not re.fullmatch(r"[1-9]\d*(:[1-9]\d*){0,2}", text):
            raise ValueError(f"{text!r} is not NODES[:SHARDS[:CONNECTIONS]] with positive numbers, such as 3:6:256")
        given = [int(part) for part in text.split(":")]
        defaults = [given[0], given[0] * SHARDS_PER_NODE, min(given[0] * CONNECTIONS_PER_NODE, CONNECTIONS_MAX)]
        return Shape(*given, *defaults[len(given) :])

    def __str__(self) -> str:
        return f"{self.nodes}:{self.shards}:{self.connections}"


@dataclass(frozen=True)
class Figures:
    """The values of one build in one shape, by the names of COLUMNS. A value that was not measured is absent."""

    binary: str
    shape: Shape
    values: dict[str, float]

    def cells(self) -> dict[str, str]:
        return {heading: form.format(self.values[name]) for name, heading, form in COLUMNS if name in self.values}

    def summary(self) -> str:
        return f"{self.binary} {self.shape}: " + ", ".join(f"{name} {cell}" for name, cell in self.cells().items())


def read(file: Path) -> list[Figures]:
    return [Figures(run["binary"], Shape(**run["shape"]), run["values"]) for run in json.loads(file.read_text())]


def write(file: Path, runs: list[Figures]) -> None:
    file.write_text(json.dumps([asdict(run) for run in runs], indent=1) + "\n")


def medians(runs: list[Figures]) -> list[Figures]:
    """One row for each build and shape. Its processor time is compared with that of the build's first row."""
    samples: dict[str, dict[Shape, dict[str, list[float]]]] = {}
    for run in runs:
        for name, value in run.values.items():
            samples.setdefault(run.binary, {}).setdefault(run.shape, {}).setdefault(name, []).append(value)
    rows = []
    for binary, shapes in samples.items():
        first_ms = None
        for shape, lists in shapes.items():
            # A median would hide the failures of one round.
            values = {
                name: sum(of) if name == "failed_requests" else statistics.median(of) for name, of in lists.items()
            }
            if "order_cpu_ms" in values:
                first_ms = first_ms or values["order_cpu_ms"]
                values["order_cpu_ratio"] = values["order_cpu_ms"] / first_ms
            rows.append(Figures(binary, shape, values))
    return rows


def table(rows: list[Figures]) -> str:
    """Markdown, without the columns that are empty."""
    cells = [{"build": row.binary, **asdict(row.shape), **row.cells()} for row in rows]
    headings = ["build"] if len({row.binary for row in rows}) > 1 else []
    headings += ["nodes", "shards", "connections"]
    headings += [heading for name, heading, _ in COLUMNS if any(name in row.values for row in rows)]
    lines = [headings, ["---"] * len(headings), *([str(row.get(name, "")) for name in headings] for row in cells)]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)

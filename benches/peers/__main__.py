"""Runs Quorate and other systems in turn on this machine, and writes a table of ratios and a chart.

    cargo build --profile dist --features jemalloc && benches/run peers [--seconds 10] [--rounds 3]
    benches/run peers --only orders,reads --against postgres --clients 1,64

Installs what the selected rows need from Debian, PyPI and npm. Everything it starts listens on loopback and ends with
it. Results go to target/peers: table.md, chart.svg and figures.json."""
import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path
from typing import NamedTuple

import etcd
import postgres
import python_stack
import quorate
import restate
import workflows
from common import HERE, Figure, Load
from harness.processes import output
from support.venvs import environment
from support import ROOT

PARTS = ["orders", "reads", "writes", "tasks", "workflows"]
# The names for --against, and the systems that each one selects.
PEERS = {
    "postgres": [postgres.ONE, postgres.TWO],
    "celery": ["FastAPI + Celery", "Celery + Redis"],
    "restate": ["Restate", workflows.RESTATE],
    "dbos": [workflows.DBOS],
    "etcd": ["etcd"],
}
# The programs that a system needs, and their Debian packages.
PACKAGES = {
    postgres.ONE: {"pgbench": "postgresql"},
    postgres.TWO: {"pgbench": "postgresql"},
    "FastAPI + Celery": {"pgbench": "postgresql", "redis-server": "redis-server", "wrk": "wrk"},
    "Celery + Redis": {"redis-server": "redis-server"},
    "Restate": {"npm": "npm", "wrk": "wrk"},
    workflows.RESTATE: {"npm": "npm"},
    workflows.DBOS: {"pgbench": "postgresql"},
    "etcd": {"etcd": "etcd-server", "etcdctl": "etcd-client", "wrk": "wrk"},
}


class Row(NamedTuple):
    """A row of the table: Quorate under one load, and perhaps another system under its own."""

    part: str
    what: str
    ours: Load
    system: str | None = None
    theirs: Load | None = None


ROWS = [
    *(Row("orders", what, ("checkout", ours), system, ("checkout", theirs))
      for what, ours, theirs in (("confirmed orders", 256, 256), ("confirmed orders", 256, 64), ("confirmed orders", 64, 64),
                                 ("one order at a time", 1, 1))
      for system in (postgres.TWO, postgres.ONE)),
    Row("orders", "orders of one SKU", ("hot-sku", 256), postgres.ONE, ("hot-sku", 64)),
    Row("orders", "accepted orders", ("place", 64), "FastAPI + Celery", ("place", 64)),
    Row("orders", "confirmed orders", ("checkout", 256), "FastAPI + Celery", ("checkout", 64)),
    Row("orders", "confirmed orders", ("checkout", 64), "Restate", ("checkout", 64)),
    Row("orders", "one order at a time", ("checkout", 1), "Restate", ("checkout", 1)),
    Row("reads", "linearizable reads", ("read", 64)),
    *(Row("writes", "durable writes of 300 bytes", ("write", clients), "etcd", ("write", clients)) for clients in (64, 256)),
    *(Row("tasks", what, (work, clients), "Celery + Redis", (work, clients))
      for what, work in (("tasks enqueued", "enqueue"), ("tasks done", "task")) for clients in (1, 64, 256)),
    *(Row("workflows", "workflows of three steps", ("workflow", clients), system, ("workflow", clients))
      for clients in (1, 64) for system in (workflows.DBOS, workflows.RESTATE)),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=int, default=10, help="length of each measurement")
    parser.add_argument("--rounds", type=int, default=1, help="the table has the medians, and the range of each ratio")
    parser.add_argument("--only", **some_of(PARTS))
    parser.add_argument("--against", **some_of([*PEERS, "none"]))
    parser.add_argument("--clients", **some_of(["1", "64", "256"]))
    parser.add_argument("--binary", type=Path, default=ROOT / "target/dist/quorate")
    parser.add_argument("--folder", type=Path, default=ROOT / "target/peers")
    args = parser.parse_args()
    folder, binary, seconds = args.folder.resolve(), args.binary.resolve(), args.seconds
    if not binary.is_file():
        parser.error(f"{binary} does not exist; build it, or pass --binary")
    rows = [row for row in ROWS if row.part in args.only and str(row.ours[1]) in args.clients]
    systems = [system for peer in args.against for system in PEERS.get(peer, [])]
    if systems:
        rows = [row for row in rows if row.system in (None, *systems)]
    else:
        rows = list(dict.fromkeys(Row(row.part, row.what, row.ours) for row in rows))
    if not rows:
        parser.error("no row matches --only, --against and --clients")
    python, at = install(folder, rows), folder / "run"
    peers_python = lambda: workflows.install(folder / "workflows-venv")
    measurements = {
        ("orders", "quorate"): lambda loads: quorate.orders(at, binary, seconds, loads),
        ("orders", postgres.TWO): lambda loads: postgres.orders(at, seconds, postgres.TWO, loads),
        ("orders", postgres.ONE): lambda loads: postgres.orders(at, seconds, postgres.ONE, loads),
        ("orders", "FastAPI + Celery"): lambda _: python_stack.orders(at, python, seconds),
        ("orders", "Restate"): lambda _: restate.orders(at, folder / "restate", seconds),
        ("reads", "quorate"): lambda loads: quorate.orders(at, binary, seconds, loads),
        ("writes", "quorate"): lambda loads: quorate.writes(at, binary, seconds, loads),
        ("writes", "etcd"): lambda _: etcd.writes(at, seconds),
        ("tasks", "quorate"): lambda loads: quorate.tasks(at, binary, python, seconds, loads),
        ("tasks", "Celery + Redis"): lambda loads: python_stack.tasks(at, python, seconds, loads),
        ("workflows", "quorate"): lambda loads: workflows.on_quorate(at, binary, python, seconds, loads),
        ("workflows", workflows.DBOS): lambda loads: workflows.on_dbos(at, peers_python(), seconds, loads),
        ("workflows", workflows.RESTATE): lambda loads: workflows.on_restate(at, folder / "restate", peers_python(), seconds, loads),
    }
    figures: list[Figure] = []
    for _ in range(args.rounds):
        for (part, system), measure in measurements.items():
            if loads := loads_of(rows, part, system):
                shutil.rmtree(at, ignore_errors=True)
                for figure in measure(loads):
                    print(f"{figure.system:28} {figure.work:10} {figure.clients:4} clients {figure.per_second:10,.0f}/s", flush=True)
                    figures.append(figure)
    report(folder, rows, figures)


def some_of(names: list[str]) -> dict:
    """The settings of an option that takes some of `names`, separated by commas."""

    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")) - set(names):
            raise argparse.ArgumentTypeError(f"{min(unknown)!r} is not one of: {', '.join(names)}")
        return text.split(",")

    return {"type": parse, "default": names, "help": f"some of: {', '.join(names)}"}


def loads_of(rows: list[Row], part: str, system: str) -> list[Load]:
    """The loads that the rows need of one system."""
    rows = [row for row in rows if row.part == part]
    return sorted({row.ours for row in rows} if system == "quorate" else {row.theirs for row in rows if row.system == system})


def install(folder: Path, rows: list[Row]) -> Path:
    """Installs what the rows need. Returns the Python interpreter that has the packages."""
    path = os.environ["PATH"] + ":/usr/sbin:/sbin"
    tools = {tool: package for row in rows for tool, package in PACKAGES.get(row.system, {}).items()}
    if any(row.part in ("writes", "workflows") for row in rows):
        tools["wrk"] = "wrk"
    if missing := sorted({package for tool, package in tools.items() if not shutil.which(tool, path=path)}):
        sudo = [] if os.geteuid() == 0 else ["sudo"]
        subprocess.run([*sudo, "apt-get", "update", "-qq"], check=True)
        subprocess.run([*sudo, "apt-get", "install", "-y", "-qq", "--no-install-recommends", *missing], check=True)
    if any(row.system in PEERS["restate"] for row in rows):
        restate.install(folder / "restate")
    requirements = HERE / "python_stack/requirements.txt"
    version = requirements.read_text() + (quorate.CLIENT / "pyproject.toml").read_text()
    return environment(folder / "venv", "-r", requirements, "matplotlib", quorate.CLIENT, version=version)


def report(folder: Path, rows: list[Row], figures: list[Figure]) -> None:
    (folder / "figures.json").write_text(json.dumps([asdict(figure) for figure in figures], indent=1))
    by_load: dict[tuple, list[Figure]] = {}
    for figure in figures:
        by_load.setdefault((figure.system, figure.work, figure.clients), []).append(figure)
    median = lambda load, of="per_second": statistics.median(getattr(figure, of) for figure in by_load[load])
    lines, bars = ["| work | clients | Quorate | other system | clients | its rate | ratio |", "|---|---|---|---|---|---|---|"], []
    for row in rows:
        ours = median(("quorate", *row.ours))
        line = f"| {row.what} | {row.ours[1]} | {ours:,.0f}/s |"
        if row.system is None:
            lines.append(line + " | | | |")
            continue
        theirs = median((row.system, *row.theirs))
        rounds = zip(by_load[("quorate", *row.ours)], by_load[(row.system, *row.theirs)])
        ratios = [one.per_second / other.per_second for one, other in rounds]
        ratio = statistics.median(ratios)
        shown = f"{ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})" if len(ratios) > 1 else f"{ratio:.2f}"
        lines.append(f"{line} {row.system} | {row.theirs[1]} | {theirs:,.0f}/s | {shown} |")
        bars.append({"label": f"{row.what} ({row.ours[1]}) : {row.system} ({row.theirs[1]})", "ratio": ratio})
    for work, title in (("task", "from `delay` to the start of a task"), ("workflow", "from the start of a workflow to its result")):
        if waits := [load for load in by_load if load[1] == work]:
            lines += ["", f"| {title} | clients | median | p99 |", "|---|---|---|---|"]
            lines += [f"| {load[0]} | {load[2]} | {median(load, 'p50_ms'):,.0f} ms | {median(load, 'p99_ms'):,.0f} ms |" for load in waits]
    (folder / "table.md").write_text("\n".join(lines) + "\n")
    (folder / "bars.json").write_text(json.dumps(bars))
    print("\n".join(lines), flush=True)
    if bars:
        output(folder / "venv/bin/python", HERE / "chart.py", folder / "bars.json", folder / "chart.svg")


main()

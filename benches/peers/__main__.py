"""Runs Quorate and other systems in turn on this machine, and writes a table of ratios and a chart.

    cargo build --release && benches/run peers [--seconds 10] [--rounds 3]
    benches/run peers --summary --seconds 5 --rounds 5
    benches/run peers --summary --only orders --seconds 5 --rounds 3
    benches/run peers --only orders,reads --against postgres --clients 1,64

Installs what the selected rows need from Debian, PyPI and npm. Everything it starts listens on loopback and ends with
it. Results go to target/peers: table.md, chart.svg and figures.json."""
import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import etcd
import postgres
import postgres_api
import python_stack
import quorate
import report
import restate
import workflows
from common import AT_HALF, HERE, Load
from harness.processes import output
from rows import DETAILS, SUMMARY, Row
from support.venvs import environment
from support import ROOT

TOPICS = ["orders", "latency", "reads", "writes", "tasks", "workflows"]
# The names for --against, and the systems that each one selects.
PEERS = {
    "postgres": [postgres.ONE, postgres.TWO],
    "postgres-lists": [postgres.LISTS],
    "fastapi": [postgres_api.SYSTEM],
    "celery": ["FastAPI + Celery", "Celery + Redis"],
    "restate": ["Restate", workflows.RESTATE],
    "dbos": [workflows.DBOS],
    "etcd": ["etcd"],
}
# The programs that a system needs, and their Debian packages.
PACKAGES = {
    postgres.ONE: {"pgbench": "postgresql"},
    postgres.TWO: {"pgbench": "postgresql"},
    postgres.LISTS: {"pgbench": "postgresql"},
    postgres_api.SYSTEM: {"pgbench": "postgresql", "wrk": "wrk"},
    "FastAPI + Celery": {"pgbench": "postgresql", "redis-server": "redis-server", "wrk": "wrk"},
    "Celery + Redis": {"redis-server": "redis-server"},
    "Restate": {"npm": "npm", "wrk": "wrk"},
    workflows.RESTATE: {"npm": "npm"},
    workflows.DBOS: {"pgbench": "postgresql"},
    "etcd": {"etcd": "etcd-server", "etcdctl": "etcd-client", "wrk": "wrk"},
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--summary", action="store_true", help="the main rows: best rates, one shard, and latency at half rate")
    parser.add_argument("--seconds", type=int, default=10, help="length of each measurement; one order at a time gets half")
    parser.add_argument("--rounds", type=int, default=1, help="the table has the medians, and the range of each ratio")
    parser.add_argument("--only", **some_of(TOPICS))
    parser.add_argument("--against", **some_of([*PEERS, "none"]))
    parser.add_argument("--clients", **some_of(["1", "64", "256"]))
    parser.add_argument("--binary", type=Path, default=ROOT / "target/release/quorate")
    parser.add_argument("--folder", type=Path, default=ROOT / "target/peers")
    args = parser.parse_args()
    folder, binary, seconds = args.folder.resolve(), args.binary.resolve(), args.seconds
    if not binary.is_file():
        parser.error(f"{binary} does not exist; build it, or pass --binary")
    rows = selected_rows(args)
    if not rows:
        parser.error("no row matches --only, --against and --clients")
    python, at = install(folder, rows), folder / "run"
    peers_python = lambda: workflows.install(folder / "workflows-venv")
    measurements = {
        ("orders", "quorate"): lambda loads: quorate.orders(at, binary, seconds, loads),
        ("orders", postgres.TWO): lambda loads: postgres.orders(at, seconds, postgres.TWO, loads),
        ("orders", quorate.ONE_SHARD): lambda loads: quorate.orders(at, binary, seconds, loads, quorate.ONE_SHARD),
        ("orders", postgres_api.SYSTEM): lambda loads: postgres_api.orders(at, python, seconds, loads),
        ("orders", postgres.LISTS): lambda loads: postgres.orders(at, seconds, postgres.LISTS, loads),
        ("orders", postgres.ONE): lambda loads: postgres.orders(at, seconds, postgres.ONE, loads),
        ("orders", "FastAPI + Celery"): lambda _: python_stack.orders(at, python, seconds),
        ("orders", "Restate"): lambda _: restate.orders(at, folder / "restate", seconds),
        ("reads", "quorate"): lambda loads: quorate.orders(at, binary, seconds, loads),
        ("writes", "quorate"): lambda loads: quorate.writes(at, binary, seconds, loads),
        ("writes", "etcd"): lambda loads: etcd.writes(at, seconds, loads),
        ("tasks", "quorate"): lambda loads: quorate.tasks(at, binary, python, seconds, loads),
        ("tasks", "Celery + Redis"): lambda loads: python_stack.tasks(at, python, seconds, loads),
        ("workflows", "quorate"): lambda loads: workflows.on_quorate(at, binary, python, seconds, loads),
        ("workflows", workflows.DBOS): lambda loads: workflows.on_dbos(at, peers_python(), seconds, loads),
        ("workflows", workflows.RESTATE): lambda loads: workflows.on_restate(at, folder / "restate", peers_python(), seconds, loads),
    }
    rounds: report.Rounds = []
    failures = []
    for number in range(1, args.rounds + 1):
        rounds.append([])
        # The systems run in reverse order in every second round.
        for part, system in measurements if number % 2 else reversed(measurements):
            if not (loads := loads_of(rows, part, system)):
                continue
            shutil.rmtree(at, ignore_errors=True)
            began = time.monotonic()
            try:
                for figure in measurements[part, system](loads):
                    print(f"{figure.system:28} {figure.work:21} {figure.clients:4} clients {figure.per_second:10,.0f}/s", flush=True)
                    rounds[-1].append(figure)
            except Exception:  # noqa: BLE001 - the other measurements go on
                traceback.print_exc()
                failures.append(f"round {number}, {part} on {system}; the logs are in {keep_logs(at)}")
            report.write(folder, rows, rounds)
            print(f"round {number}: {part} on {system} took {time.monotonic() - began:.0f} s", flush=True)
    print((folder / "table.md").read_text(), end="", flush=True)
    if json.loads((folder / "bars.json").read_text()):
        output(python, HERE / "chart.py", folder / "bars.json", folder / "chart.svg")
    if failures:
        sys.exit("\n".join(f"error: {failure}" for failure in failures))


def selected_rows(args: argparse.Namespace) -> list[Row]:
    systems = [system for peer in args.against for system in PEERS.get(peer, [])]
    rows = []
    for row in SUMMARY if args.summary else DETAILS:
        clients = tuple(count for count in row.ours.clients if str(count) in args.clients)
        is_against = not systems or row.theirs is None or row.theirs.system in systems
        if clients and is_against and row.topic in args.only:
            rows.append(Row(row.part, row.what, row.ours._replace(clients=clients), row.theirs if systems else None))
    return list(dict.fromkeys(rows))


def keep_logs(run: Path) -> str:
    kept = tempfile.mkdtemp(prefix="failed-", dir=run.parent)
    for log in [*run.glob("*.log"), *run.glob("*/*.log")]:
        shutil.copy(log, kept)
    return kept


def some_of(names: list[str]) -> dict:
    """The settings of an option that takes some of `names`, separated by commas."""

    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")) - set(names):
            raise argparse.ArgumentTypeError(f"{min(unknown)!r} is not one of: {', '.join(names)}")
        return text.split(",")

    return {"type": parse, "default": names, "help": f"some of: {', '.join(names)}"}


def loads_of(rows: list[Row], part: str, system: str) -> list[Load]:
    """The loads that the rows need of one system. A paced load also needs the closed loop that gives its rate."""
    sides = [side for row in rows if row.part == part for side in row.sides() if side.system == system]
    loads = {(side.work, clients) for side in sides for clients in side.clients}
    return sorted(loads | {(work.removesuffix(AT_HALF), clients) for work, clients in loads})


def install(folder: Path, rows: list[Row]) -> Path:
    """Installs what the rows need. Returns the Python interpreter that has the packages."""
    path = os.environ["PATH"] + ":/usr/sbin:/sbin"
    systems = [row.theirs.system for row in rows if row.theirs]
    tools = {tool: package for system in systems for tool, package in PACKAGES.get(system, {}).items()}
    if any(row.part in ("writes", "workflows") for row in rows):
        tools["wrk"] = "wrk"
    if missing := sorted({package for tool, package in tools.items() if not shutil.which(tool, path=path)}):
        sudo = [] if os.geteuid() == 0 else ["sudo"]
        subprocess.run([*sudo, "apt-get", "update", "-qq"], check=True)
        subprocess.run([*sudo, "apt-get", "install", "-y", "-qq", "--no-install-recommends", *missing], check=True)
    if any(system in PEERS["restate"] for system in systems):
        restate.install(folder / "restate")
    requirements = HERE / "python_stack/requirements.txt"
    version = requirements.read_text() + (quorate.CLIENT / "pyproject.toml").read_text()
    return environment(folder / "venv", "-r", requirements, "matplotlib", quorate.CLIENT, version=version)


main()

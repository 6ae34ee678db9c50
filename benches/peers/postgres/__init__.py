"""PostgreSQL with a synchronous replica. A transaction is one function call, and so one round trip."""

import contextlib
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from common import HERE, Figure, Load
from harness.postgres import sql, start, url
from harness.processes import Servers, output
from harness.waiting import retry_until

ONE, TWO = "PostgreSQL, one transaction", "PostgreSQL, two transactions"
PRIMARY, REPLICA = 15432, 15433
SETTINGS = ["shared_buffers=1GB", "max_wal_size=8GB", "checkpoint_timeout=15min", "max_connections=300"]


@contextlib.contextmanager
def running(folder: Path, replicated: bool) -> Iterator[None]:
    """A primary, and a replica that each commit waits for if `replicated`."""
    shutil.rmtree(folder, ignore_errors=True)
    with Servers(folder) as servers:
        if os.geteuid() == 0:
            for parent in folder.parents:
                parent.chmod(parent.stat().st_mode | 0o011)
        start(servers, "primary", PRIMARY, *SETTINGS)
        if replicated:
            replicate(servers)
        yield


def replicate(servers: Servers) -> None:
    copy = ["pg_basebackup", "-d", f"{url(PRIMARY)}?application_name=replica", "-R", "-X", "stream", "-c", "fast"]
    start(servers, "replica", REPLICA, *SETTINGS, create=copy)
    sql(PRIMARY, "-c", "ALTER SYSTEM SET synchronous_standby_names = 'FIRST 1 (replica)'")
    sql(PRIMARY, "-c", "SELECT pg_reload_conf()")
    state = "SELECT sync_state FROM pg_stat_replication"
    retry_until("the replica is synchronous", lambda: sql(PRIMARY, "-c", state).strip() == "sync")


def load_schema(*additions: str) -> None:
    # The API may still be working on its last requests. They would deadlock with the new schema.
    busy = """SELECT count(*) FROM pg_stat_activity
              WHERE backend_type = 'client backend' AND state <> 'idle' AND pid <> pg_backend_pid()"""
    retry_until("the last requests have ended", lambda: sql(PRIMARY, "-c", busy).strip() == "0")
    for file in ("schema.sql", *additions):
        sql(PRIMARY, "-f", HERE / "postgres" / file)
    sql(PRIMARY, "-c", "CHECKPOINT")


def orders(folder: Path, seconds: int, system: str, loads: list[Load]) -> list[Figure]:
    """`system` is ONE or TWO."""
    with running(folder, replicated=True):
        return [bench(folder, system, work, clients, seconds) for work, clients in loads]


def bench(folder: Path, system: str, work: str, clients: int, seconds: int) -> Figure:
    additions, script = {ONE: ([], "place.sql"), TWO: (["two_transactions.sql"], "open_and_settle.sql")}[system]
    skus = 1 if work == "hot-sku" else 1000
    load_schema(*additions)
    logs = folder / "transactions"
    logs.mkdir()
    text = output(
        "pgbench",
        "-h",
        "127.0.0.1",
        "-p",
        str(PRIMARY),
        "-U",
        "postgres",
        "-n",
        "-M",
        "prepared",
        "-c",
        str(clients),
        "-j",
        str(min(2, clients)),
        "-T",
        str(seconds),
        "-D",
        f"skus={skus}",
        "-l",
        "-f",
        HERE / "postgres" / script,
        "postgres",
        cwd=logs,
    )
    # pgbench counts a run of the script, which is one order, as a transaction.
    # The third column is the latency in microseconds.
    latencies = sorted(int(line.split()[2]) for log in logs.iterdir() for line in open(log))
    shutil.rmtree(logs)
    per_second = float(re.search(r"tps = ([\d.]+)", text)[1])
    at = lambda part: latencies[int(len(latencies) * part)] / 1000
    return Figure(system, work, clients, per_second, at(0.5), at(0.99))

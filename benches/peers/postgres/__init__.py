"""PostgreSQL with a synchronous replica. A transaction is one function call, and so one round trip."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from common import HERE, WARMUP_SECONDS, Figure, Load, order_loads
from harness.postgres import INITDB, sql, start, url
from harness.processes import Servers, output
from harness.waiting import retry_until

ONE, TWO = "PostgreSQL, one transaction", "PostgreSQL, two transactions"
LISTS = "PostgreSQL, lists and history"
# The files that each system adds to schema.sql.
SCHEMAS = {ONE: [], TWO: ["two_transactions.sql", "baskets.sql"]}
SCHEMAS[LISTS] = [*SCHEMAS[TWO], "lists_and_history.sql"]
PRIMARY, REPLICA = 15432, 15433
CONNECTIONS_PER_SECOND = 256
SETTINGS = ["shared_buffers=1GB", "max_wal_size=8GB", "checkpoint_timeout=15min", "max_connections=300"]


@contextlib.contextmanager
def running(folder: Path, replicated: bool) -> Iterator[None]:
    """A primary, and a replica that each commit waits for if `replicated`."""
    shutil.rmtree(folder, ignore_errors=True)
    with Servers(folder) as servers:
        if os.geteuid() == 0:
            for parent in folder.parents:
                parent.chmod(parent.stat().st_mode | 0o011)
        start(servers, "primary", PRIMARY, *SETTINGS, create=[*INITDB, "--no-sync"])
        if replicated:
            replicate(servers)
        os.sync()  # quicker than one sync for each new file
        yield


def replicate(servers: Servers) -> None:
    copy = ["pg_basebackup", "-d", f"{url(PRIMARY)}?application_name=replica", "-R", "-X", "stream", "-c", "fast"]
    start(servers, "replica", REPLICA, *SETTINGS, create=[*copy, "--no-sync"])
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


def orders(folder: Path, seconds: int, system: str, loads: list[Load]) -> Iterator[Figure]:
    """`system` is ONE, TWO or LISTS. The orders of one load stay for the next, as they do in Quorate."""
    with running(folder, replicated=True):
        load_schema(*SCHEMAS[system])
        yield from order_loads(loads, seconds, partial(bench, folder, system))
        if system == LISTS:
            check_history()


def check_history() -> None:
    """pgbench ends each order that it begins."""
    counts = "SELECT (SELECT count(*) FROM orders WHERE status = 'CONFIRMED'), (SELECT count(*) FROM order_events)"
    confirmed, events = map(int, sql(PRIMARY, "-c", counts).split("|"))
    if events != 5 * confirmed:
        raise RuntimeError(f"{LISTS}: {confirmed} confirmed orders have {events} rows of history")


def bench(folder: Path, system: str, work: str, clients: int, seconds: int, rate: int) -> Figure:
    single = "place.sql" if system == ONE else "open_and_settle.sql"
    script = "open_and_settle_basket.sql" if work == "basket" else single
    skus = 1 if work == "hot-sku" else 1000
    # pgbench's time includes the opening of its connections.
    length = clients // CONNECTIONS_PER_SECOND + WARMUP_SECONDS + seconds
    options = ["--no-vacuum", "--protocol=prepared", f"--client={clients}", f"--jobs={min(2, clients)}", "--log"]
    options += [f"--time={length}", f"--define=skus={skus}", f"--file={HERE / 'postgres' / script}"]
    if rate:
        options.append(f"--rate={rate}")
    logs = folder / "transactions"
    logs.mkdir()
    output("pgbench", *options, url(PRIMARY), cwd=logs)
    spans = [span(line) for log in logs.iterdir() for line in log.read_text().splitlines()]
    shutil.rmtree(logs)
    # Only the last seconds count, by the rules of `quorate bench`.
    end = max(began for began, _ in spans)
    begin = max(end - seconds, min(began for began, _ in spans))
    per_second = sum(began >= begin and ended <= end for began, ended in spans) / (end - begin)
    waits = sorted((ended - began) * 1000 for began, ended in spans if began >= begin)
    return Figure(system, work, clients, per_second, waits[len(waits) // 2], waits[len(waits) * 99 // 100])


def span(line: str) -> tuple[float, float]:
    """The start and the end of an order in pgbench's log. With a rate, an order starts when it is due."""
    latency_us, _, seconds, microseconds = map(int, line.split()[2:6])
    ended = seconds + microseconds / 1e6
    return ended - latency_us / 1e6, ended

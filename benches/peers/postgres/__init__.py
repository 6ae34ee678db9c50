"""PostgreSQL with a synchronous replica. A transaction is one function call, and so one round trip."""

import os
import re
import shutil
from pathlib import Path

from common import HERE, Figure, Load, output, until

ONE, TWO = "PostgreSQL, one transaction", "PostgreSQL, two transactions"
PRIMARY, REPLICA = 15432, 15433
SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
shared_buffers = 1GB
max_wal_size = 8GB
checkpoint_timeout = 15min
max_connections = 300
"""


def binary(name: str) -> Path:
    return max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))


def as_owner(*command: str | Path) -> str:
    """PostgreSQL refuses to run as root."""
    drop = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []
    return output(*drop, *command, env={"HOME": "/tmp"})


def sql(port: int, *arguments: str | Path) -> str:
    return output(
        "psql",
        "-X",
        "-q",
        "-At",
        "-h",
        "127.0.0.1",
        "-p",
        str(port),
        "-U",
        "postgres",
        "-d",
        "postgres",
        "-v",
        "ON_ERROR_STOP=1",
        *arguments,
    )


class Postgres:
    """A primary, and a replica that each commit waits for if `replicated`."""

    def __init__(self, folder: Path, replicated: bool):
        self.folder, self.replicated, self.running = folder, replicated, []

    def __enter__(self) -> "Postgres":
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        if os.geteuid() == 0:
            shutil.chown(self.folder, "postgres", "postgres")
            for parent in self.folder.parents:
                parent.chmod(parent.stat().st_mode | 0o011)
        primary = self.folder / "primary"
        as_owner(binary("initdb"), "-D", primary, "-U", "postgres", "--auth=trust")
        with open(primary / "postgresql.conf", "a") as settings:
            settings.write(SETTINGS)
        self.start(primary, PRIMARY)
        if self.replicated:
            self.replicate()
        return self

    def start(self, data: Path, port: int) -> None:
        as_owner(binary("pg_ctl"), "-D", data, "-o", f"-p {port}", "-l", data / "server.log", "-w", "start")
        self.running.append(data)

    def replicate(self) -> None:
        replica = self.folder / "replica"
        as_owner(
            binary("pg_basebackup"),
            "-d",
            f"host=127.0.0.1 port={PRIMARY} user=postgres application_name=replica",
            "-D",
            replica,
            "-R",
            "-X",
            "stream",
            "-c",
            "fast",
        )
        self.start(replica, REPLICA)
        sql(
            PRIMARY,
            "-c",
            "ALTER SYSTEM SET synchronous_standby_names = 'FIRST 1 (replica)'",
            "-c",
            "SELECT pg_reload_conf()",
        )
        until(
            "the replica is synchronous",
            lambda: "sync" in sql(PRIMARY, "-c", "SELECT sync_state FROM pg_stat_replication"),
        )

    def __exit__(self, *_):
        for data in reversed(self.running):
            as_owner(binary("pg_ctl"), "-D", data, "-m", "fast", "-w", "stop")


def load_schema(*additions: str) -> None:
    # The API may still be working on its last requests. They would deadlock with the new schema.
    busy = """SELECT count(*) FROM pg_stat_activity
              WHERE backend_type = 'client backend' AND state <> 'idle' AND pid <> pg_backend_pid()"""
    until("the last requests have ended", lambda: sql(PRIMARY, "-c", busy).strip() == "0")
    for file in ("schema.sql", *additions):
        sql(PRIMARY, "-f", HERE / "postgres" / file)
    sql(PRIMARY, "-c", "CHECKPOINT")


def orders(folder: Path, seconds: int, system: str, loads: list[Load]) -> list[Figure]:
    """`system` is ONE or TWO."""
    with Postgres(folder, replicated=True):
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

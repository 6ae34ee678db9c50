"""Starts a real PostgreSQL server."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg

from conftest import wait_until

NOBODY = 65_534
"""PostgreSQL does not run as root."""


def program(name: str) -> str:
    """Debian keeps the server's programs out of `PATH`."""
    found = shutil.which(name) or max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"), default=None)
    assert found, "this test needs PostgreSQL"
    return str(found)


def connect(environment: dict[str, str]) -> psycopg.Connection:
    return psycopg.connect(host=environment["PGHOST"], port=5432, user="postgres", dbname="postgres", autocommit=True)


@contextlib.contextmanager
def server() -> Iterator[dict[str, str]]:
    """Yields the environment for its clients. It listens only on a socket in its folder."""
    # Not in `TMPDIR`: another user must reach it, and the path of a socket must be short.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        environment = {"PGHOST": folder, "PGPORT": "5432", "PGUSER": "postgres", "PGDATABASE": "postgres"}
        options = {"cwd": folder, "user": NOBODY if os.geteuid() == 0 else None, "stdout": subprocess.DEVNULL}
        os.chown(folder, options["user"] or -1, -1)
        initdb = [program("initdb"), "--pgdata=data", "--username=postgres", "--auth=trust", "--no-sync"]
        subprocess.run([*initdb, "--encoding=UTF8", "--locale=C"], check=True, **options)
        command = [program("postgres"), "-D", "data", "-F", "-k", folder, "-p", "5432", "-h", ""]
        with subprocess.Popen(command, **options) as process:
            try:
                wait_until(lambda: _accepts(environment), "PostgreSQL has started")
                yield environment
            finally:
                process.send_signal(signal.SIGINT)


def _accepts(environment: dict[str, str]) -> bool:
    with contextlib.suppress(psycopg.OperationalError), connect(environment):
        return True
    return False

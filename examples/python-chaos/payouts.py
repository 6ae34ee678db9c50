"""A task that pays an invoice, in a safe form and with a mistake. The bank is a stand-in: a table in SQLite."""

import contextlib
import os
import sqlite3
import time
import uuid
from collections.abc import Iterator

from quorate_client import Quorate, current_task

app = Quorate()


@app.task
def pay(invoice: str) -> None:
    # The mistake: each attempt has a key of its own, so the bank cannot recognize a repetition.
    key = str(uuid.uuid4()) if os.environ.get("MISTAKE") else current_task().id
    transfer(invoice, idempotency_key=key)


def transfer(invoice: str, *, idempotency_key: str) -> None:
    """The bank makes one transfer for each key, and takes a while to respond."""
    with database() as bank:
        bank.execute("INSERT OR IGNORE INTO transfers VALUES (?, ?)", (idempotency_key, invoice))
    time.sleep(0.5)


@contextlib.contextmanager
def database() -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect("payouts.db", timeout=30, isolation_level=None)) as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS transfers (key PRIMARY KEY, invoice)")
        connection.execute("CREATE TABLE IF NOT EXISTS accepted (invoice)")
        yield connection

"""Functions that use objects of libraries."""

import asyncio
import atexit
import functools
import io
import itertools
import logging
import random
import re
import sqlite3
from decimal import Decimal
from pathlib import Path

import httpx
import pydantic

from quorate_client import Quorate

app = Quorate()
# Newer Pythons can give one cached statement to two threads at once, and one of them then gets no row.
table = sqlite3.connect(":memory:", check_same_thread=False, isolation_level=None, cached_statements=0)
table.execute("create table seen (number)")
of_one_thread = sqlite3.connect(":memory:")
# Python 3.13 warns about a connection that is left open.
atexit.register(lambda: (table.close(), of_one_thread.close()))
servers = itertools.cycle("ab")
buffers = {"report": io.StringIO()}
web = httpx.Client(verify=False)
CONSTANTS = re.compile("a"), Decimal(1), Path("."), logging.getLogger(__name__), asyncio, random.Random


class Dice(random.Random):
    pass


class Settings(pydantic.BaseModel):
    region: str = "eu"


dice, settings = Dice(7), Settings()


@functools.cache
def lazy_table():
    return sqlite3.connect(":memory:", check_same_thread=False)


@functools.cache
def lazy_file():
    return sqlite3.connect("file")


@functools.cache
def lazy_settings():
    return Settings()


@app.task
def count() -> int:
    table.execute("insert into seen values (1)")
    return table.execute("select count(*) from seen").fetchone()[0]


@app.task
def count_again() -> int:
    return count()


@app.task(timeout=30, isolated=True)
def with_timeout() -> None:
    table.execute("select 1")


@app.task
def in_one_thread() -> int:
    return of_one_thread.execute("select 1").fetchone()[0]


app.task(name="next_server")(lambda: next(servers))
app.task(name="write")(lambda: buffers["report"].write("a"))
app.task(name="roll")(lambda: dice.random())
app.task(name="lazy")(lambda: lazy_table())
app.task(name="lazy_per_thread")(lambda: lazy_file())
app.task(name="fetch")(lambda: web.headers)
app.task(name="constant")(lambda: (CONSTANTS, settings.region, lazy_settings(), random.random(), count.delay()))

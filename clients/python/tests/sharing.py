"""Functions that count on threads of one process, and some that do not."""

import asyncio
import collections
import functools
import logging
import os
import threading
import time
import types

import faulty
from quorate_client import Quorate

app = Quorate()
meeting = threading.Barrier(2)
arrived = asyncio.Event()
total = 0
seen = collections.defaultdict(list)
state = types.SimpleNamespace(last=None)
per_thread = threading.local()
PRICES = {"mug": 1999}
log = logging.getLogger(__name__)


class Limiter:
    def __init__(self):
        self._places = threading.Semaphore(2)

    def __enter__(self):
        self._places.acquire()

    def __exit__(self, *_):
        self._places.release()


limiter = Limiter()


def one_at_a_time(function):
    lock = threading.Lock()

    @functools.wraps(function)
    def locked():
        with lock:
            return function()

    return locked


def remember(key):
    seen[key].append(key)


@app.task
def meet():
    meeting.wait(timeout=30)
    return os.getpid()


@app.task(timeout=30)
async def meet_async(is_first):
    if is_first:
        faulty.began()
        await arrived.wait()
    arrived.set()
    return os.getpid()


@app.task(retries=0)
def add(amount):
    global total
    total += amount
    return os.getpid()


@app.task
async def read_total():
    return total


@app.task
def through_a_helper():
    remember("key")


@app.task
def only_reads():
    return len(seen)


@app.task
def calls_a_task():
    add(1)


@app.task
def sets_an_attribute():
    state.last = time.time()


@app.task
def limited():
    with limiter:
        pass


@app.task
@one_at_a_time
def decorated():
    pass


@app.task
def independent():
    prices = dict(PRICES)
    prices["cup"] = PRICES["mug"]
    per_thread.prices = prices
    os.environ["LAST"] = "cup"
    log.info("%s", prices)
    add.delay(1)


@app.task(isolated=True)
async def told_apart():
    return [os.getpid(), total]


@app.task(isolated=False)
def told_together():
    return os.getpid()


app.task(faulty.block.function)
app.task(faulty.healthy_async.function)

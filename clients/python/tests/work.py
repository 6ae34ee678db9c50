"""The tasks that workers run in the tests."""

import asyncio
import os
import time
from pathlib import Path

from quorate_client import Quorate, Retry, current_task

app = Quorate()
FOLDER = Path(os.environ.get("WORK_FOLDER", "."))


def note(name: str, text: object) -> None:
    """Adds a line to a file. Lines of several processes do not mix."""
    with (FOLDER / name).open("a") as file:
        file.write(f"{text}\n")


@app.task
async def add(x: int, y: int) -> int:
    return x + y


@app.task
def join(*words: str, by: str = " ") -> str:
    return by.join(words)


@app.task(retries=2, backoff_min="10ms", backoff_max="20ms")
async def fail(reason: str) -> None:
    raise ValueError(reason)


@app.task(retries=0)
async def fail_oddly(size: int) -> None:
    raise ValueError(os.fsdecode(b"caf\xe9") + "!" * size)


@app.task
async def third_time() -> int:
    attempt = current_task().attempt
    if attempt < 3:
        raise Retry("not yet", after=0.05)
    return attempt


@app.task(queue="slow")
async def sleep(seconds: float) -> str:
    note("sleep", "began")
    try:
        await asyncio.sleep(seconds)
    except asyncio.CancelledError:
        note("sleep", "cancelled")
        raise
    return "slept"


@app.task(queue="slow")
def block(seconds: float) -> str:
    note("block", "began")
    time.sleep(seconds)
    return "blocked"


@app.task(queue="squares")
async def square(number: int) -> int:
    await asyncio.sleep(0.002)
    note("squares", number)
    return number * number


@app.task(queue="limited", rate="10/s")
async def limited() -> float:
    return time.time()


@app.every("1s", queue="scheduled")
async def tick() -> None:
    note("ticks", current_task().id)

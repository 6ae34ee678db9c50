"""Tasks that count on an ordinary Python process. `AT_IMPORT` has further code for the import."""

import asyncio
import atexit
import logging
import os
import tempfile
import time

from quorate_client import Quorate
from work import note

app = Quorate()
scratch = tempfile.TemporaryDirectory() if "SCRATCH" in os.environ else None
exec(os.environ.get("AT_IMPORT", ""))


@app.task(isolated=True)
def track(seconds: float) -> bool:
    def flush() -> None:
        time.sleep(seconds)
        note("flushed", os.getpid())

    atexit.register(flush)
    return scratch is None or os.path.isdir(scratch.name)


@app.task(retries=0)
def use_loop(then: str) -> str:
    loop = asyncio.get_event_loop()
    result = loop.run_until_complete(asyncio.sleep(0, then))
    if then == "close":
        loop.close()
    if then == "run":
        asyncio.run(asyncio.sleep(0))
    return result


@app.task
def speak() -> None:
    logging.getLogger("shop").warning("said by the task")


@app.task
def wait_for_subtask(queue: str) -> None:
    speak.with_options(queue=queue).delay().wait()

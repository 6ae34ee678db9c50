"""Runs a command in several processes. Deprecated: `quorate-worker` has `pool` for its processes."""

from __future__ import annotations

import asyncio
import logging
import signal
from collections.abc import Sequence

log = logging.getLogger("quorate.worker")


async def run_processes(command: Sequence[str], count: int) -> int:
    """Runs until SIGTERM, or until one process ends by itself. Returns the exit code.

    A process that was killed, for example because it used too much memory, is replaced.
    """
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    return max(await asyncio.gather(*(keep_running(command, stop) for _ in range(count))))


async def keep_running(command: Sequence[str], stop: asyncio.Event) -> int:
    stopped = asyncio.create_task(stop.wait())
    while True:
        # In a session of its own it does not get the Ctrl-C of the terminal, but one SIGTERM from here.
        process = await asyncio.create_subprocess_exec(*command, start_new_session=True)
        ended = asyncio.create_task(process.wait())
        await asyncio.wait((ended, stopped), return_when=asyncio.FIRST_COMPLETED)
        if stop.is_set() and not ended.done():
            process.terminate()
        code = await ended
        if stop.is_set() or code >= 0:
            stop.set()
            return code
        log.warning("process %s was killed by signal %s and is replaced", process.pid, -code)

"""`Leases` extends the leases of all tasks that a worker holds."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import logging
import threading
import time
from collections.abc import Callable

from ..errors import ConflictError, NotFoundError, QuorateError
from .leased import Holdings, Leased
from .protocol import Protocol
from .reports import several

log = logging.getLogger("quorate.worker")


class Leases:
    def __init__(self, protocol: Protocol, holdings: Holdings, lost: Callable[[Leased], None]) -> None:
        """`lost` is called in the present event loop for a task that was cancelled, or that another worker may have."""
        self._protocol = protocol
        self._holdings = holdings
        self._lost = lost
        self._loop = asyncio.get_running_loop()

    async def keep(self) -> None:
        """Runs until it is cancelled."""
        lease = self._protocol.lease_seconds
        extending: dict[Leased, asyncio.Task[None]] = {}
        failures: list[tuple[Leased, QuorateError]] = []
        try:
            while True:
                await asyncio.sleep(lease / 6)
                # A request that a node does not answer holds up no other lease.
                extending = {task: request for task, request in extending.items() if not request.done()}
                soon = time.monotonic() + lease / 2
                for task in (*self._holdings, *self._holdings.stopping):
                    if task.until < soon and task not in extending:
                        extending[task] = asyncio.create_task(self._extend(task, failures))
                if failures:
                    ids = [task.id for task, _ in failures]
                    log.warning("the lease of %s ends: %s", several(ids), failures[0][1])
                    failures.clear()
        finally:
            for request in extending.values():
                request.cancel()

    async def keep_in_thread(self) -> None:
        """Like `keep`, but it goes on while a function blocks the present event loop."""
        stop: concurrent.futures.Future[None] = concurrent.futures.Future()
        ended: concurrent.futures.Future[None] = concurrent.futures.Future()

        async def until_stopped() -> None:
            keeping = asyncio.create_task(self.keep())
            await asyncio.wait((keeping, asyncio.wrap_future(stop)), return_when=asyncio.FIRST_COMPLETED)
            if keeping.done():
                keeping.result()

        def run() -> None:
            try:
                ended.set_result(asyncio.run(until_stopped()))
            except Exception as error:
                ended.set_exception(error)

        ended.set_running_or_notify_cancel()
        threading.Thread(target=run, name="quorate-leases", daemon=True).start()
        try:
            await asyncio.wrap_future(ended)
        finally:
            stop.set_result(None)
            await asyncio.wrap_future(ended)

    async def _extend(self, task: Leased, failures: list[tuple[Leased, QuorateError]]) -> None:
        try:
            await self._protocol.extend(task)
        except QuorateError as error:
            if task in self._holdings.stopping:
                return  # The refused request has told the cluster that the function still runs.
            if task.is_done:
                return  # Its outcome has arrived meanwhile, or the answer to that will tell.
            failures.append((task, error))
            if isinstance(error, ConflictError | NotFoundError):
                with contextlib.suppress(RuntimeError):  # The worker's loop has ended.
                    self._loop.call_soon_threadsafe(self._lost, task)

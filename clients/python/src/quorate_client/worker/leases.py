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
from ..workflows.children import NOTICE_SECONDS
from .leased import Holdings, Leased
from .protocol import Protocol
from .reports import several

log = logging.getLogger("quorate.worker")

STOP_SHARE = 0.1
"""The part of a lease that a function gets for stopping if the lease cannot be extended."""

ANSWER_SECONDS = 1.0
"""The least time that the cluster gets for an extension. The worker may have been too busy to ask earlier."""


class Leases:
    def __init__(self, protocol: Protocol, holdings: Holdings, lost: Callable[[Leased], None]) -> None:
        """`lost` is called in the present event loop for a task that was cancelled, or that another worker may get."""
        self._protocol = protocol
        self._holdings = holdings
        self._lost = lost
        self._loop = asyncio.get_running_loop()

    async def keep(self) -> None:
        """Runs until it is cancelled."""
        lease = self._protocol.lease_seconds
        # Only an extension tells of a cancellation, and the undo of a workflow counts on this time.
        period = min(lease, NOTICE_SECONDS)
        extending: dict[Leased, asyncio.Task[None]] = {}
        failures: list[tuple[Leased, QuorateError]] = []
        try:
            while True:
                await asyncio.sleep(period / 6)
                # A request that a node does not answer holds up no other lease.
                extending = {task: request for task, request in extending.items() if not request.done()}
                soon = time.monotonic() + lease - period / 2
                for task in (*self._holdings, *self._holdings.stopping):
                    if task.until < soon and task not in extending:
                        extending[task] = asyncio.create_task(self._extend(task, failures))
                if failures:
                    ids = [task.id for task, _ in failures]
                    log.warning("the lease of %s is not extended: %s", several(ids), failures[0][1])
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
        """Tries until the cluster has answered. Stops the function before another worker may start the task."""
        stop_at = max(task.until - STOP_SHARE * self._protocol.lease_seconds, time.monotonic() + ANSWER_SECONDS)
        # A worker that is cut off cannot tell that from an outage. Nobody else starts a task after its last attempt.
        stop = asyncio.get_running_loop().call_later(stop_at - time.monotonic(), self._stop_unless_last, task)
        try:
            while error := await self._try_to_extend(task):
                if task in self._holdings.stopping:
                    return  # The refused request has told the cluster that the function still runs.
                if task.is_done or task.is_given_back:
                    return  # Its outcome has arrived meanwhile, or the answer to that will tell.
                failures.append((task, error))
                if isinstance(error, ConflictError | NotFoundError):
                    return self._stop(task)
                await asyncio.sleep(ANSWER_SECONDS)
        finally:
            stop.cancel()

    async def _try_to_extend(self, task: Leased) -> QuorateError | None:
        try:
            await self._protocol.extend(task)
        except QuorateError as error:
            return error
        return None

    def _stop_unless_last(self, task: Leased) -> None:
        if task.attempt != task.attempts_max and not task.is_done and not task.is_given_back:
            log.warning("%s is stopped, because its lease cannot be extended", task.id)
            self._stop(task)

    def _stop(self, task: Leased) -> None:
        with contextlib.suppress(RuntimeError):  # The worker's loop has ended.
            self._loop.call_soon_threadsafe(self._lost, task)

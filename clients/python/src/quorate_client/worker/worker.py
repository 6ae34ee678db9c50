"""`Worker`: leases tasks, runs them, and reports their results.

```text
        one per queue            `concurrency` of them          one request at a time per queue
lease ───────────────▶ waiting ───────────────────▶ function ──────────────────────▶ complete
                          └── leases are extended ──┘
```
"""

from __future__ import annotations

import asyncio
import collections
import functools
import logging
import os
import socket
import time
from collections.abc import Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ..app import Quorate
from ..batches import Batches
from ..errors import ConflictError, InvalidRequestError, NotFoundError, QuorateError
from . import functions
from .functions import Failed, Succeeded
from .leased import Holdings, Leased
from .protocol import Completed, Protocol, completion

log = logging.getLogger("quorate.worker")

WAIT = 5.0
"""Time for which an idle worker waits for a task before it asks again. It notices a frozen node only after that."""

REPORT_SECONDS = 5.0
"""Time to report the last outcomes when the worker stops."""


class Worker:
    """Runs the tasks of an app in the present event loop, `concurrency` at a time.

    Without `queues` it serves all queues that the app's tasks name. `lease` is the time after which another worker gets
    a task if this one dies. `grace` is the time that running tasks get when the worker stops.
    """

    def __init__(
        self,
        app: Quorate,
        *,
        queues: Sequence[str] = (),
        concurrency: int = 16,
        name: str | None = None,
        lease: float = 30.0,
        grace: float = 25.0,
    ) -> None:
        self.app = app
        self.queues = sorted(set(queues) or app.declared_queues())
        if not self.queues:
            raise ValueError("the app has no tasks; import the modules that declare them, or name the queues")
        self.concurrency = concurrency
        self.name = name or f"{socket.gethostname()}-{os.getpid()}"
        self.grace = grace
        self.done = 0
        self.failed = 0
        self._protocol = Protocol(app.caller, self.name, lease)
        self._results = Batches[Completed](self._complete)
        self._holdings = Holdings(concurrency)
        self._waiting: collections.deque[Leased] = collections.deque()
        self._running: set[asyncio.Task[None]] = set()
        self._threads = ThreadPoolExecutor(concurrency, thread_name_prefix="task")
        self._stop = asyncio.Event()
        self._reports: set[asyncio.Task[None]] = set()

    def stop(self) -> None:
        """Makes `run` finish the running tasks and return. The second call cuts the grace period short."""
        if self._stop.is_set():
            self.grace = 0.0
            self._holdings.notify()
        self._stop.set()

    async def run(self) -> None:
        """Runs tasks until `stop` is called."""
        await self._register()
        log.info("%s serves %s, %s tasks at a time", self.name, ", ".join(self.queues), self.concurrency)
        leasing = [asyncio.create_task(self._lease(queue)) for queue in self.queues]
        extending = asyncio.create_task(self._extend_leases())
        stopped = asyncio.create_task(self._stop.wait())
        try:
            # Only `stopped` ends, unless there is a defect.
            done, _ = await asyncio.wait((stopped, extending, *leasing), return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            await self._end(leasing)
            await self._finish()
        finally:
            await self._end([stopped, extending, *leasing, *self._running])
            self._threads.shutdown(wait=False, cancel_futures=True)
        log.info("%s stopped: %s tasks are done, %s attempts failed", self.name, self.done, self.failed)

    @staticmethod
    async def _end(tasks: list[asyncio.Task[Any]]) -> None:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _register(self) -> None:
        """Puts the rates and schedules that the app declares into the cluster."""
        for queue, rate in self.app.rates.items():
            await self.app.queues.configure(queue, rate_per_second=rate)
        for name, schedule in self.app.declared_schedules.items():
            await self.app.schedules.put(name, schedule.body)

    async def _lease(self, queue: str) -> None:
        """Leases tasks of one queue when there is room for them."""
        has_more = False
        while True:
            room = await self._holdings.wait_for_room()
            # While it waits for one queue, the room may be needed for another.
            waits = not has_more or len(self.queues) == 1
            max_tasks = room if has_more or len(self.queues) == 1 else 1
            try:
                tasks = await self._protocol.lease(queue, max_tasks=max_tasks, wait=WAIT if waits else 0.0)
            except QuorateError as error:
                log.warning("no tasks of `%s` can be leased: %s", queue, error)
                await asyncio.sleep(1.0)
                continue
            has_more = bool(tasks)
            for task in tasks:
                self._holdings.add(task)
                self._waiting.append(task)
            self._start_waiting()

    def _start_waiting(self) -> None:
        """Starts leased tasks, `concurrency` at a time."""
        while self._waiting and len(self._running) < self.concurrency:
            task = self._waiting.popleft()
            if not task.is_given_back:
                task.run = asyncio.create_task(self._run(task))
                self._running.add(task.run)
                task.run.add_done_callback(self._ended)

    def _ended(self, run: asyncio.Task[None]) -> None:
        self._running.discard(run)
        self._start_waiting()

    async def _run(self, task: Leased) -> None:
        started = time.perf_counter()
        outcome = await functions.run(self.app.functions, task, self._threads)
        self._holdings.took(time.perf_counter() - started)
        if task.is_given_back:
            return
        task.is_done = True
        if isinstance(outcome, Succeeded):
            answer = self._results.add(task.queue, completion(task, outcome.result))
            answer.add_done_callback(functools.partial(self._completed, task))
        else:
            self._report(self._fail(task, outcome))

    async def _complete(self, queue: str, results: list[bytes]) -> list[Completed]:
        try:
            answers = await self._protocol.complete(queue, results)
        except InvalidRequestError:
            raise
        except QuorateError as error:
            log.warning("%s tasks of `%s` are done, but that cannot be reported: %s", len(results), queue, error)
            raise
        if refused := [answer for answer in answers if "code" in answer]:
            log.warning(
                "the result of %s is not needed any more: %s",
                several([answer["id"] for answer in refused]),
                refused[0]["code"],
            )
        return answers

    def _completed(self, task: Leased, answer: asyncio.Future[Completed]) -> None:
        """The cluster has a result, or has refused it."""
        if answer.cancelled():
            return
        error = answer.exception()
        if isinstance(error, InvalidRequestError):
            # Another attempt would have the same result.
            self._report(self._fail(task, Failed(f"its result was refused: {error}", retry=False)))
            return
        self._holdings.remove(task)
        if error is None and "code" not in answer.result():
            self.done += 1
            log.debug("%s %s is done", task.name, task.id)

    def _report(self, request: Coroutine[Any, Any, None]) -> None:
        report = asyncio.create_task(request)
        self._reports.add(report)
        report.add_done_callback(self._reports.discard)

    async def _fail(self, task: Leased, failed: Failed) -> None:
        try:
            after = await self._protocol.fail(task, failed.error, retry=failed.retry, after=failed.after)
            self.failed += 1
            log.warning(
                "%s %s is %s after attempt %s: %s", task.name, task.id, after["status"], task.attempt, failed.error
            )
        except QuorateError as error:
            log.warning("%s failed, but that cannot be reported: %s; its error: %s", task.id, error, failed.error)
        finally:
            self._holdings.remove(task)

    async def _release(self, task: Leased) -> None:
        try:
            await self._protocol.release(task)
        except QuorateError as error:
            log.warning("%s was not started, but cannot be returned before its lease ends: %s", task.id, error)
        finally:
            self._holdings.remove(task)

    async def _extend_leases(self) -> None:
        """Keeps the leases of all tasks that wait or run. The outcomes of others are on their way."""
        lease = self._protocol.lease_seconds
        while True:
            await asyncio.sleep(lease / 6)
            soon = time.monotonic() + lease / 2
            ending = [task for task in self._holdings if task.until < soon and not task.is_done]
            errors = await asyncio.gather(*map(self._extend, ending))
            if failed := [(task, error) for task, error in zip(ending, errors, strict=True) if error]:
                log.warning("the lease of %s ends: %s", several([task.id for task, _ in failed]), failed[0][1])

    async def _extend(self, task: Leased) -> QuorateError | None:
        try:
            await self._protocol.extend(task)
        except (ConflictError, NotFoundError) as error:
            if task.is_done:
                return None  # Its result has arrived meanwhile, or its answer will tell.
            # It was cancelled, or another worker may have it.
            self._abandon(task)
            self._holdings.remove(task)
            return error
        except QuorateError as error:
            return error
        return None

    @staticmethod
    def _abandon(task: Leased) -> None:
        """Stops its function. Threads go on, and their results are dropped."""
        task.is_given_back = True
        if task.run is not None:
            task.run.cancel()

    async def _finish(self) -> None:
        """Releases the tasks that have not started. The others fail if they are not done after the grace period."""
        while self._waiting:
            if not (task := self._waiting.popleft()).is_given_back:
                task.is_done = True
                self._report(self._release(task))
        if self._running:
            log.info(
                "%s stops when its %s tasks are done, at the latest in %s s", self.name, len(self._running), self.grace
            )
        began = time.monotonic()
        while self._holdings and (left := began + self.grace - time.monotonic()) > 0:
            await self._holdings.wait_for_change(left)
        for task in self._holdings:
            if not task.is_done:
                self._abandon(task)
                self._report(self._fail(task, Failed("its worker was stopped", after=0.0)))
        # Their outcomes are on the way. If the cluster does not take them, the leases run out.
        last = time.monotonic() + REPORT_SECONDS
        while self._holdings and (left := last - time.monotonic()) > 0:
            await self._holdings.wait_for_change(left)


def several(ids: list[str]) -> str:
    """Names the first task, so that a log has one line about many."""
    return ids[0] if len(ids) == 1 else f"{ids[0]} and {len(ids) - 1} other tasks"

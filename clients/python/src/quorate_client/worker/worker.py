"""`Worker`: leases tasks, has a runner run them, and reports their outcomes.

```text
        one per queue            `concurrency` of them        one request at a time per queue
lease ───────────────▶ waiting ───────────────────▶ runner ──────────────────────▶ complete
                          │└── leases are extended ──┘
                          └──▶ release, if no place is free soon
```
"""

from __future__ import annotations

import asyncio
import bisect
import contextlib
import functools
import logging
import math
import os
import socket
import time
from collections.abc import Awaitable, Sequence
from typing import Any

from ..app import Quorate
from ..consumer import served_by
from ..errors import (
    ApiError,
    InvalidRequestError,
    NodesUnreachableError,
    OutcomeUnknownError,
    QuorateError,
    UnavailableError,
)
from ..tasks.names import find
from ..transport.overload import outlasting_overload
from . import declarations, former_queues, hook_names, lanes, rates, schedule_marks, scopes
from .functions import Failed, HandedBack, Outcome
from .lease_requests import LeaseRequests
from .leased import Holdings, Leased
from .leases import Leases
from .priorities import Priorities
from .protocol import Protocol
from .reports import Reports
from .retries import DeclaredRetries
from .runner import InProcess, Runner
from .runs.executor import attempts_max, refusal
from .tracebacks import describe

log = logging.getLogger("quorate.worker")

CONCURRENCY = 16

WAIT = 5.0
"""Time for which an idle worker waits for a task before it asks again. It notices a frozen node only after that."""

BUSY_WAIT = 0.05
"""Time for which a worker with several queues offers all its room to one that has just had tasks."""

REPORT_SECONDS = 5.0
"""Time to report the last outcomes when the worker stops."""

START_SECONDS = 1.0
"""A leased task that has no place after this time goes back to its queue."""

ANSWER_SECONDS = 0.25
"""Time for which a stopping worker leaves a request to a busy queue open. A half-close can cut off a large answer."""

ABANDON_SECONDS = 2.5
"""Time for which a stopping worker waits for the functions that it has interrupted, before others get their tasks."""

DECLARATIONS_SECONDS = 3.0
"""Time for which a starting worker waits for the earlier declarations. It asks again after ten times as long."""

UNKNOWN_PAUSE = 0.1
"""Pause after a lease that had only tasks which this worker does not know."""


class Worker:
    """Runs the tasks of an app, `concurrency` at a time.

    Without `queues` it serves all queues that the app's tasks name or have named before a deploy, and all its workflows
    and actors. `queues` may name those, too. `lease` is the time after which another worker gets a task if this one
    dies. `grace` is the time that running tasks get when the worker stops.

    By default the functions run in this process: in the present event loop, or in threads. `quorate-worker` passes a
    `runner` with child processes, which also survives crashes.
    """

    def __init__(
        self,
        app: Quorate,
        *,
        queues: Sequence[str] = (),
        concurrency: int = CONCURRENCY,
        name: str | None = None,
        lease: float = 30.0,
        grace: float = 25.0,
        runner: Runner | None = None,
    ) -> None:
        self.app = app
        self.kinds = sorted(lane for lane, kind in app.kinds.items() if not queues or {lane, kind.name} & set(queues))
        """The workflows and actors that it serves, each lane by itself."""
        only_kinds = {name for lane in self.kinds for name in (lane, app.kinds[lane].name)} - app.declared_queues()
        self.queues = sorted(set(queues) - only_kinds if queues else app.declared_queues())
        if not self.queues and not self.kinds:
            raise ValueError("the app has no tasks; import the modules that declare them, or name the queues")
        self.concurrency = concurrency
        self.name = name or f"{socket.gethostname()}-{os.getpid()}"
        self.grace = grace
        self.done = 0
        self.failed = 0
        self._runner = runner or InProcess(app, concurrency)
        self._protocol = Protocol(app.caller, self.name, lease)
        self._holdings = Holdings(concurrency)
        self._reports = Reports(self._protocol, self._holdings, self)
        self._requests = LeaseRequests(self._reports, self._holdings)
        self._waiting: list[tuple[Leased, float]] = []
        """Tasks without a place, by priority, and the time by which each must have one."""
        self._priorities = Priorities()
        self._running: dict[asyncio.Task[None], Leased] = {}
        self._stop = asyncio.Event()
        self._retries = DeclaredRetries(app)
        self._chooses_queues = not queues
        self._former_queues: set[str] | None = None

    def stop(self) -> None:
        """Makes `run` finish the running tasks and return. The second call cuts the grace period short."""
        if self._stop.is_set():
            self.grace = 0.0
            self._holdings.notify()
        self._stop.set()

    async def run(self) -> None:
        """Runs tasks until `stop` is called."""
        self._loop = asyncio.get_running_loop()
        await self._register_when_reachable()
        await self._runner.start()
        log.info("%s serves %s, %s tasks at a time", self.name, ", ".join(self.queues + self.kinds), self.concurrency)
        leases = Leases(self._protocol, self._holdings, self._lost)
        leasing = [asyncio.create_task(self._lease(queue)) for queue in self.queues]
        leasing += [asyncio.create_task(self._lease(kind, of_runs=True)) for kind in self.kinds]
        leasing.append(asyncio.create_task(self._follow_deploy()))
        leasing.append(asyncio.create_task(self._release_overdue()))
        leasing += [asyncio.create_task(consumer.watch()) for consumer in served_by(self.app, self.queues)]
        extending = asyncio.create_task(leases.keep_in_thread() if self._runner.shares_loop else leases.keep())
        stopped = asyncio.create_task(self._stop.wait())
        try:
            # Only `stopped` ends, unless there is a defect.
            done, _ = await asyncio.wait((stopped, extending, *leasing), return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            await self._end(leasing)
            await self._finish()
        finally:
            self._waiting.clear()
            for held in list(self._running.values()):
                held.is_given_back = True
            await self._end([stopped, extending, *leasing, *self._running])
            await self._end([*self._requests.ending])
            await self._runner.close()
        log.info("%s stopped: %s tasks are done, %s attempts failed", self.name, self.done, self.failed)

    async def wait_until_idle(self, timeout: float) -> None:
        """Returns when the worker holds no lease, or after `timeout` seconds."""
        await self._holdings.wait_until_empty(timeout)

    async def register(self) -> None:
        """Puts the rates and schedules that the app declares into the cluster. `run` begins with this."""
        with outlasting_overload():
            lacks_documents = bool(self.app.declared_schedules) and not await scopes.cover_declarations(self.app)
            await declarations.check_schedules(self.app)
        # `_follow_deploy` tries again, so a worker can start before its cluster.
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._register_declarations(), DECLARATIONS_SECONDS)
        # Further workers often start because of an overload.
        with outlasting_overload():
            for queue, rate in self.app.rates.items():
                await _log_refusal(f"the rate of `{queue}`", rates.declare(self.app, queue, rate))
            for name, schedule in self.app.declared_schedules.items():
                body = schedule.with_hooks(self.app.functions)
                if lacks_documents:
                    body = schedule_marks.marked(self.app, schedule, body)
                await _log_refusal(f"the schedule `{name}`", self.app.schedules.put(name, body))
            for consumer in served_by(self.app, self.queues):
                await consumer.register()

    async def _register_when_reachable(self) -> None:
        while not self._stop.is_set():
            try:
                return await self.register()
            except (NodesUnreachableError, OutcomeUnknownError, UnavailableError) as error:
                log.warning("%s waits for the cluster: %s", self.name, error)
                await asyncio.sleep(1.0)

    async def _register_declarations(self) -> None:
        try:
            await lanes.check_all(self.app, self.kinds)
            self._former_queues = await declarations.register(self.app, None if self._chooses_queues else self.queues)
        except QuorateError as error:
            log.warning("the declarations of the tasks cannot be compared with the earlier ones: %s", error)

    @staticmethod
    async def _end(tasks: list[asyncio.Task[Any]]) -> None:
        """Cancels again and again: a runner takes the first cancellation as the request to stop a function."""
        while tasks := [task for task in tasks if not task.done()]:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks, timeout=0.5)

    async def _follow_deploy(self) -> None:
        """Serves the former queues. It runs until it is cancelled."""
        while self._former_queues is None:
            await self._register_declarations()
            await asyncio.sleep(10 * DECLARATIONS_SECONDS if self._former_queues is None else 0)
        queues = self._former_queues if self._chooses_queues else ()
        serve = functools.partial(self._lease, is_former=True)
        serving = [asyncio.create_task(former_queues.serve_when_stranded(self.app, queue, serve)) for queue in queues]
        try:
            await asyncio.gather(asyncio.Future(), *serving)
        finally:
            await self._end(serving)

    async def _lease(self, queue: str, *, of_runs: bool = False, is_former: bool = False) -> None:
        """Leases tasks of one queue, or runs of one kind, when there is room for them."""
        lease = functools.partial(self._protocol.lease, queue, suffix=former_queues.SUFFIX if is_former else "")
        if of_runs:
            await lanes.check_when_reachable(self.app, queue)
            lease = functools.partial(self._protocol.runs.lease, queue)
        is_only = len(self.queues) + len(self.kinds) == 1 and not is_former
        # If the worker is killed, a task that it has leased in advance loses an attempt. For some it is the last one.
        may_repeat = of_runs or all(
            task.options.get("retries") != 0 for task in self.app.functions.values() if is_former or task.queue == queue
        )
        in_advance, has_more, priorities = may_repeat, False, self._priorities
        while True:
            if not of_runs:
                await self._retries.read_default(queue)
            # Workflows and actors have no priority, and never wait for a queue that has one.
            while (pause := None if of_runs else priorities.pause(queue)) or (room := self._room(in_advance)) <= 0:
                await self._holdings.wait_for_change(pause or None)
            # While it waits for one queue, the room may be needed for another.
            max_tasks = room if (has_more or is_only) and pause is None else 1
            wait = WAIT if is_only or not has_more else 0.0 if priorities.holds_up_others(queue) else BUSY_WAIT
            try:
                request = functools.partial(lease, max_tasks=max_tasks, wait=wait)
                tasks = await self._requests.ask(request, timeout=ANSWER_SECONDS if has_more else 0.0)
            except (QuorateError, ValueError, RecursionError) as error:
                log.warning("no tasks of `%s` can be leased: %s", queue, error)
                priorities.forget(queue)
                await asyncio.sleep(1.0)
                continue
            has_more = bool(tasks)
            if not of_runs and not is_only:
                tasks = self._rank(queue, tasks, asked=max_tasks)
            known = [task for task in tasks if self._admit(task)]
            if tasks:
                in_advance = may_repeat and (of_runs or all(task.attempt != task.attempts_max for task in tasks))
            if not of_runs:
                self._reports.expect(known)
            self._start_waiting()
            if tasks and not known:
                await asyncio.sleep(UNKNOWN_PAUSE)

    def _rank(self, queue: str, tasks: list[Leased], *, asked: int) -> list[Leased]:
        """Notes the priorities of a lease, and returns its tasks. It releases a single one that must wait."""
        held_up_others = self._priorities.holds_up_others(queue)
        self._priorities.leased(queue, tasks, asked)
        if held_up_others:
            self._holdings.notify()
        if asked == 1 and self._priorities.pause(queue) is not None:
            self._reports.release(tasks.pop())
        return tasks

    def _room(self, in_advance: bool) -> int:
        # A function that could not be stopped keeps its place, although its task is gone.
        lost = sum(task.is_done or task.is_given_back for task in self._running.values())
        self._holdings.concurrency = self.concurrency - lost
        free = self.concurrency - len(self._running) - len(self._waiting)
        room = self._holdings.room_at_pace_of_cluster()
        return room if in_advance else min(room, free)

    def _admit(self, task: Leased) -> bool:
        if task.names_a_function:
            if (function := find(self.app.functions, task.name)) is None:
                # A worker with other code may have it.
                self._reports.report(task, HandedBack(f"the worker {self.name} has no task `{task.name}`"))
                return False
            self._retries.limit(task, function)
            if task.attempts_max is not None and task.attempt > task.attempts_max:
                error = f"`{task.name}` has retries={task.attempts_max - 1}, and its last attempt has started before"
                self._reports.report(task, Failed(error, retry=False))
                return False
        if task.is_run:
            if reason := refusal(self.app, task):
                self._reports.report(task, HandedBack(reason))
                return False
            task.attempts_max = attempts_max(self.app, task)
        self._holdings.add(task)
        bisect.insort(self._waiting, (task, time.monotonic() + START_SECONDS), key=lambda held: -held[0].priority)
        return True

    async def _release_overdue(self) -> None:
        """Gives tasks that wait here to workers with a free place."""
        while True:
            await asyncio.sleep(START_SECONDS / 4)
            if self._release_waiting(before=time.monotonic()):
                self._holdings.stalled(START_SECONDS)

    def _release_waiting(self, before: float = math.inf) -> bool:
        """Releases the tasks that must have a place before this time. True if there were any."""
        overdue = [task for task, start_by in self._waiting if start_by < before]
        self._waiting = [held for held in self._waiting if held[1] >= before]
        for task in overdue:
            if not task.is_given_back:
                self._reports.release(task)
        return bool(overdue)

    def _start_waiting(self) -> None:
        """Starts leased tasks, `concurrency` at a time."""
        while self._waiting and len(self._running) < self.concurrency and not self._stop.is_set():
            task, _ = self._waiting.pop(0)
            if not task.is_given_back:
                task.run = self._loop.create_task(self._run(task))
                self._running[task.run] = task
                task.run.add_done_callback(self._ended)

    async def _run(self, task: Leased) -> None:
        report = functools.partial(self._report, task, time.perf_counter())
        function = find(self.app.functions, task.name) if task.names_a_function else None
        if function is not None and function.hook_names:
            try:
                await hook_names.send(self._protocol, task, function)
            except QuorateError as error:
                return report(HandedBack(f"the cluster does not take its hooks: {error}"))
        await self._runner.run(task, report)

    def _report(self, task: Leased, started: float, outcome: Outcome) -> None:
        self._holdings.took(time.perf_counter() - started)
        if not task.is_given_back:
            self._reports.report(task, outcome)

    def _ended(self, run: asyncio.Task[None]) -> None:
        task = self._running.pop(run)
        error = None if run.cancelled() else run.exception()
        if not task.is_done and not task.is_given_back:
            self._reports.report(task, Failed(describe(error) if error else "the attempt was cancelled"))
        if task.is_given_back:
            self._free_place(task)
        self._start_waiting()
        self._holdings.notify()

    def _lost(self, task: Leased) -> None:
        if not task.is_done and not task.is_given_back:
            self._abandon(task)
            self._holdings.remove(task)
            if not task.is_run:
                self._holdings.stopping.add(task)
            if task.run is None or task.run.done():
                self._free_place(task)

    def _free_place(self, task: Leased) -> None:
        """Tells the cluster that the function of a lost task has stopped."""
        if task in self._holdings.stopping:
            self._holdings.stopping.remove(task)
            self._reports.release(task)

    @staticmethod
    def _abandon(task: Leased) -> None:
        """Stops its function, and drops its result."""
        task.is_given_back = True
        if task.run is not None:
            task.run.cancel()

    async def _finish(self) -> None:
        """Releases the tasks that have not started. The others fail if they are not done after the grace period."""
        self._release_waiting()
        self._runner.drain()
        if self._running:
            log.info(
                "%s stops when its %s tasks are done, at the latest in %s s", self.name, len(self._running), self.grace
            )
        began = time.monotonic()
        while (self._holdings or self._requests.ending) and (left := began + self.grace - time.monotonic()) > 0:
            await self._holdings.wait_for_change(left)
        unfinished = [task for task in self._holdings if not task.is_done]
        for task in unfinished:
            self._abandon(task)
        if runs := [task.run for task in (*unfinished, *self._holdings.stopping) if task.run and not task.is_run]:
            await asyncio.wait(runs, timeout=ABANDON_SECONDS)
        for task in unfinished:
            self._reports.report(task, Failed("its worker was stopped", after=0.0))
        if self._requests.ending:
            # Even without a grace period, the last lease requests get time for their answers.
            await asyncio.wait(self._requests.ending, timeout=2 * ANSWER_SECONDS)
        await self._reports.sent(REPORT_SECONDS)


async def _log_refusal(what: str, request: Awaitable[object]) -> None:
    """One declaration that the cluster refuses must not keep the worker from all other tasks."""
    try:
        await request
    except ApiError as error:
        last = error.__cause__ if isinstance(error.__cause__, ApiError) else error
        if not isinstance(last, InvalidRequestError) and last.code not in ("upgrading", "forbidden"):
            raise
        log.error("%s is not registered, because the cluster refuses it: %s", what, error)

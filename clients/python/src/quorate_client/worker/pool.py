"""`Pool` runs functions in child processes, so that a task pays only for its own faults.

A task runs in one of two kinds of processes:

- An *isolated* process runs one task at a time. A crash or a kill harms no other task.
- A *shared* process runs many tasks in one event loop. If it dies, each of them starts again in an isolated process,
  in the same attempt. Only a task that dies alone is blamed.

Workflows and actors run in shared processes. After one has died, their kinds run in isolated ones.
Functions that share memory stay in the first shared processes for as long as those live.

Counting a failed attempt for all tasks of a dead process would let one bad task use up the attempts of healthy ones.
Running all plain functions in threads would restart healthy tasks after each crash.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..app import Quorate
from ..tasks.names import find
from ..tasks.task import Task
from .functions import Failed, HandedBack, Outcome
from .launch import Launcher
from .leased import Leased
from .placement import Placement
from .process import EXIT_SECONDS, STOP_SECONDS, NotStarted, Process, Suspect
from .runner import limits_concurrency

log = logging.getLogger("quorate.worker")

CHECK_SECONDS = 0.25

ISOLATED_MAX = 64

BLOCKED_MIN = 10.0
"""The shortest time after which a shared process with a blocked event loop is killed."""


@dataclass(frozen=True)
class Limits:
    shared: int = 1
    """Shared processes that take tasks."""
    isolated: int = ISOLATED_MAX
    """Further tasks go to the shared processes, where plain functions run in threads."""
    tasks_per_process: int | None = None
    blocked_seconds: float = BLOCKED_MIN
    """Time for which one task may block the others of a shared process."""


class SecondImportError(Exception):
    """Child processes cannot import the app, for example because its import binds a port."""


class Pool:
    """Needs the event loop of the main thread. It reaps all children of this process."""

    shares_loop = False

    def __init__(self, app: Quorate, launcher: Launcher, limits: Limits) -> None:
        self.is_stopping = False
        """True if the worker itself has got a SIGTERM. Then that of a child is part of the same stop."""
        self._app = app
        self._launcher = launcher
        self._limits = limits
        self._processes: list[Process] = []
        self._crashing: set[str] = set()
        """The functions that were running in a shared process when it died."""
        self._placement = Placement(app, can_isolate=limits.isolated > 0)
        self._changed = asyncio.Event()
        self._checking: asyncio.Task[None] | None = None

    async def start(self) -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGCHLD, self._reap)
        for _ in range(self._limits.shared):
            self._add()
        while self._launcher.imports_again and not self.is_stopping and not any(p.is_ready for p in self._processes):
            if not self._processes:
                raise SecondImportError
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._change(), CHECK_SECONDS)
        self._checking = asyncio.create_task(self._check())

    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        function = None if task.is_run else find(self._app.functions, task.name)
        async with self._placement.turn_of(self._app.kinds[task.queue] if task.is_run else function):
            await self._run(task, function, report)

    async def _run(self, task: Leased, function: Task[..., Any, Any] | None, report: Callable[[Outcome], None]) -> None:
        needs_isolation = self._placement.is_isolated(self._app.kinds[task.queue] if task.is_run else function)
        shares = function is not None and function.name in self._placement.shared
        has_codec_thread = function is not None and not function.is_async and function.app.caller.codec is not None
        wants_isolation = not shares and self._wants_isolation(task, function)
        while True:
            while (process := self._choose(wants_isolation, needs_isolation, shares, has_codec_thread)) is None:
                await self._change()
            ending = await process.run(task, function, stays=shares)
            if isinstance(ending, NotStarted):
                wants_isolation = not shares
            elif not isinstance(ending, Suspect):
                if process.is_hung(task) and await limits_concurrency(self._app, task):
                    await process.until_stopped(task)
                return report(ending)
            elif task.is_run:
                # Its journal may have grown since the lease, so it needs a new one.
                self._crashing.add(task.name)
                return report(HandedBack(f"its {ending.reason}"))
            elif task.attempts_max != 1:
                needs_isolation = True
                if function is not None:
                    self._crashing.add(function.name)
            else:
                return report(Failed(f"its {ending.reason}, and the task must not run twice"))

    def drain(self) -> None:
        for process in self._processes:
            process.drain()

    async def close(self) -> None:
        for process in list(self._processes):
            if process.attempts:
                process.kill("was killed, because the worker stops")
            process.retire()
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._all_ended(), EXIT_SECONDS)
        for process in self._processes:
            process.kill("was killed, because the worker stops")
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._all_ended(), STOP_SECONDS)
        if self._checking is not None:
            self._checking.cancel()

    def _wants_isolation(self, task: Leased, function: Task[..., Any, Any] | None) -> bool:
        """True if the function may have to be killed, or could not start again after the crash of another one."""
        if task.is_run:
            return task.name in self._crashing
        return function is not None and (
            not function.is_async
            or function.timeout is not None
            or function.options.get("retries") == 0
            or task.attempts_max == 1
            or function.name in self._crashing
        )

    def _choose(
        self, wants_isolation: bool, needs_isolation: bool, shares: bool, has_codec_thread: bool
    ) -> Process | None:
        limit = max(self._limits.isolated, 1) if needs_isolation else self._limits.isolated
        if limit and (wants_isolation or needs_isolation):
            isolated = [process for process in self._processes if process.is_shared is False]
            # The connections of a codec belong to one event loop, and plain functions need another one than the rest.
            fitting = (one for one in isolated if one.has_codec_thread == has_codec_thread)
            if idle := next((one for one in fitting if not one.attempts and not one.is_retired), None):
                return idle
            if sum(bool(process.attempts) for process in isolated) < limit:
                fresh = self._fresh(is_shared=False)
                fresh.has_codec_thread = has_codec_thread
                return fresh
        if needs_isolation:
            return None
        shared = self._shared()[: self._limits.shared] if shares else self._responsive()
        if len(shared) == self._limits.shared == 1:
            return shared[0]
        least = min(shared, key=lambda process: len(process.attempts), default=None)
        if least is None or (least.attempts and len(shared) < self._limits.shared):
            return self._fresh(is_shared=True)
        return least

    def _shared(self) -> list[Process]:
        """The oldest comes first."""
        return [one for one in self._processes if one.is_shared and not one.is_retired]

    def _responsive(self) -> list[Process]:
        return [one for one in self._shared() if not one.is_blocked]

    def _fresh(self, *, is_shared: bool) -> Process:
        process = next((one for one in self._processes if one.is_shared is None and not one.is_retired), None)
        process = process or self._add()
        process.is_shared = is_shared
        return process

    def _add(self) -> Process:
        self._processes.append(Process(self._launcher, self._limits.tasks_per_process, self._notice))
        return self._processes[-1]

    def _notice(self, process: Process) -> None:
        if process.has_ended and process in self._processes:
            self._processes.remove(process)
        self._changed.set()

    async def _change(self) -> None:
        self._changed.clear()
        await self._changed.wait()

    async def _all_ended(self) -> None:
        while self._processes:
            await self._change()

    def _reap(self) -> None:
        """As the first process of a container, the supervisor also inherits the orphans of tasks."""
        with contextlib.suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                for process in [one for one in self._processes if one.pid == ended[0]]:
                    process.exited(ended[1])

    async def _check(self) -> None:
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            for process in list(self._processes):
                process.check(CHECK_SECONDS, blocked_max=self._limits.blocked_seconds, is_stopping=self.is_stopping)
            # These took the place of processes that are no longer blocked.
            for process in self._responsive()[self._limits.shared :]:
                process.retire()

"""`Steps` runs the steps of one lease of a workflow, and leaves their ops for its commits."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from concurrent import futures
from datetime import datetime
from typing import Any

from ...durable.errors import NOT_STORED
from ...durable.large import LargeValueError, packed
from ...durable.types import Entry
from ...transport.http import Caller
from ...values.envelopes import CodecError
from ...values.spans import time_text
from ...workflows.operation import Operation
from ...workflows.steps import Step
from ..leased import Leased
from ..threads import Watched
from ..tracebacks import describe
from .attempts import Attempted, attempt, lost, next_attempt, not_stored
from .output import Emitter
from .packing import PIECES
from .records import IN_PROGRESS
from .step_turns import StepTurns

THREADS_PER_RUN = 32
"""The plain functions of one run that execute at a time."""

STRAY_SECONDS = 30.0
"""An undo waits this long for the thread of a step that has timed out. Then the run is blocked."""


class Steps:
    def __init__(
        self,
        run: Leased,
        turns: StepTurns,
        threads: futures.Executor,
        changed: Callable[[], None],
        clock: Callable[[], datetime],
        caller: Caller | None = None,
    ) -> None:
        """`caller` has the codec for the results. By default it is that of the app."""
        self.running: dict[str, asyncio.Task[None]] = {}
        self.finished: list[dict[str, Any]] = []
        """The ops that wait for a commit."""
        self.strays: dict[asyncio.Task[None], str] = {}
        """The steps that have timed out, and whose threads go on. A thread in a call of C cannot be interrupted."""
        self.block: str | None = None
        self.is_draining = False
        self.has_skipped = False
        """True if a step was not started because of the drain."""
        self._run = run
        self._turns = turns
        self._threads = threads
        self._changed = changed
        self._clock = clock
        self._caller = caller
        self._thread_places = asyncio.Semaphore(THREADS_PER_RUN)
        self._begun: dict[str, asyncio.Event] = {}
        """The steps that start only once. An event is set when the start is recorded."""

    def start(self, operation: Operation[Any], step: Step, entry: Entry | None) -> None:
        """The step gets the context variables of the place that has asked for it."""
        if operation.name not in self.running and operation.name not in self._begun:
            self.running[operation.name] = step.context.run(asyncio.create_task, self._run_step(operation, step, entry))

    def recorded(self, ops: list[dict[str, Any]]) -> None:
        for op in ops:
            if op.get("name") in self._begun:
                self._begun[op["name"]].set()

    def cancel(self) -> None:
        for task in (*self.running.values(), *self.strays):
            task.cancel()

    async def strays_have_ended(self) -> bool:
        """Waits for them. False if the time is up."""
        if self.strays:
            await asyncio.wait(self.strays, timeout=STRAY_SECONDS)
        return all(task.done() for task in self.strays)

    def stray_reason(self) -> str:
        name = min(self.strays.values())
        return f"`{name}` has timed out, but its thread still runs, so nothing can be undone; resume when it has ended"

    async def _run_step(self, operation: Operation[Any], step: Step, entry: Entry | None) -> None:
        """Runs one attempt, and leaves its op for the next commit."""
        name = operation.name
        try:
            # A step's timeout begins when it has its thread.
            async with self._turns.of(step), contextlib.nullcontext() if step.task.is_async else self._thread_places:
                if step.is_compensation and not await self.strays_have_ended():
                    self.block = self.stray_reason()
                elif self.is_draining:
                    self.has_skipped = True
                else:
                    started_at = time_text(self._clock())
                    fields, blocks = await self._packed(name, step, await self._attempt(operation, step, entry))
                    if blocks:
                        what = f"the on_failure function `{name}` failed" if step.is_compensation else f"`{name}`"
                        self.block = f"{what}: {fields['error']}"
                    self.finished.append(operation.op(started_at=started_at, **fields))
        except Exception as error:
            self.block = f"the options of `{name}` do not work: {describe(error)}"
        del self.running[name]
        self._changed()

    async def _attempt(self, operation: Operation[Any], step: Step, entry: Entry | None) -> Attempted:
        if step.starts_once:
            begun = self._begun[operation.name] = asyncio.Event()
            if was_begun(entry):
                return lost(step)
            self._add(operation.op(error=IN_PROGRESS, retry_in="0s"))
            await begun.wait()
        threads, emitter = Watched(self._threads), Emitter(operation.name, self._add)
        try:
            current = next_attempt(self._run, operation.name, entry, emitter.emit)
            attempted = await attempt(step, current, self._run.queue, threads)
        finally:
            emitter.close()
        await self._turns.wait_for_thread(step, threads)
        if "error" in attempted.fields and step.task.timeout is not None and not step.task.is_async:
            stray = asyncio.create_task(threads.free())
            self.strays[stray] = operation.name
            stray.add_done_callback(self._stray_has_ended)
        return attempted

    async def _packed(self, name: str, step: Step, attempted: Attempted) -> Attempted:
        """Runs in the asyncio task of the step, so a slow codec holds up no other step."""
        if "value" not in attempted.fields:
            return attempted
        caller = self._caller or step.task.app.caller
        try:
            data, pieces = await packed(caller, f"the result of `{name}`", attempted.fields["value"])
        except (CodecError, LargeValueError) as error:
            return not_stored(step, f"{NOT_STORED}: {error}", is_too_large=isinstance(error, LargeValueError))
        if pieces and step.is_compensation:
            # Nobody reads this result, and its pieces could fill the journal.
            return Attempted({"value": None})
        return Attempted({"value": data, PIECES: pieces})

    def _add(self, op: dict[str, Any]) -> None:
        self.finished.append(op)
        self._changed()

    def _stray_has_ended(self, stray: asyncio.Task[None]) -> None:
        del self.strays[stray]
        self._changed()


def was_begun(entry: Entry | None) -> bool:
    return entry is not None and entry.get("error") == IN_PROGRESS

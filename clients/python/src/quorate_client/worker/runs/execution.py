"""`Execution`: one lease of a workflow. It replays the function, runs the new steps, and commits.

```text
_run_function ──▶ _start_fresh ──▶ _run_step ──▶ _commit ──▶ the cluster's log
      ▲                                                             │
      └───────────────── journal ◀── _learn ◀── answer ─────────────┘
```

The function gets an outcome only after the cluster has recorded it. There is one commit at a time; whatever happens
meanwhile goes into the next one.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from concurrent import futures
from datetime import datetime, timedelta
from typing import Any

from ...durable.types import Origin
from ...durable.values import time_of
from ...values.spans import time_text
from ...workflows import lifecycle
from ...workflows.definition import WorkflowDef
from ...workflows.handle import read_journal
from ...workflows.journal import Journal
from ...workflows.operation import Operation
from ...workflows.playback import Playback
from ...workflows.steps import Step
from ..functions import describe
from ..leased import Leased
from .attempts import attempt, next_attempt
from .commits import Answer, Lease, RefusedError, fitting, shortened
from .records import changed_entries, then_of
from .wakeup import Wakeup

log = logging.getLogger("quorate.worker")

PARK_SECONDS = 0.01
"""A workflow that only waits is parked when it has asked for nothing new during this time."""

BRANCH_SECONDS = 1.0
"""A new operation waits this long for the other branches to ask for their entries. Then the run is blocked."""

NEWS_SECONDS = 0.5
"""While a step runs beside an open wait, the worker asks this often if the wait is over."""

ENTRIES_MAX = 1000
"""The cluster's limit. The worker checks it first, so that no step runs whose result could not be recorded."""

THREADS_PER_RUN = 32
"""The plain functions of one run that execute at a time."""

REPLAYED_ENTRIES = 100
"""With `replays`, a longer journal is replayed only once for each so many entries."""


class Execution:
    def __init__(
        self, definition: WorkflowDef[..., Any], run: Leased, lease: Lease, threads: futures.Executor, *, replays: bool
    ) -> None:
        self._definition = definition
        self._run = run
        self._key = run.id.split(":", 2)[2]
        self._lease = lease
        self._threads = threads
        self._thread_places = asyncio.Semaphore(THREADS_PER_RUN)
        self._replays = replays
        self._wakeup = Wakeup()
        self._leased_at = time_of(run.payload["now"]), time.monotonic()
        self._is_cancel_pending: bool = run.payload["cancel_pending"]
        self._is_draining = False
        self._has_more_news = False
        self._block: str | None = None
        self._steps: dict[str, asyncio.Task[None]] = {}
        self._finished: list[dict[str, Any]] = []
        """The ops of steps that have run."""
        self._ops: list[dict[str, Any]] = []
        """The other ops that wait for a commit."""

    def drain(self) -> None:
        self._is_draining = True
        self._wakeup.set()

    async def run(self) -> None:
        """Returns when the lease is over."""
        entries = self._run.payload["journal"]
        if self._run.payload["has_more"]:
            entries = await read_journal(self._definition.app.caller, self._run.queue, self._key, entries)
        self._begin(Journal(entries))
        try:
            while await self._advance():
                pass
        finally:
            self._playback.close()
            for step in self._steps.values():
                step.cancel()

    # The path of a step, in its order

    async def _advance(self) -> bool:
        """Commits once, or waits for something to commit. False when the lease is over."""
        await self._run_function()
        self._wakeup.clear()
        self._start_fresh()
        then = "continue" if self._steps else self._ending()
        if then != "continue" or self._finished or self._ops or self._has_more_news:
            return await self._commit(then)
        is_waiting = len(self._playback.unresolved) > len(self._steps)
        timeout = (NEWS_SECONDS if self._steps else PARK_SECONDS) if is_waiting else None
        return await self._wakeup.wait(timeout) or await self._commit("continue" if self._steps else "park")

    async def _run_function(self) -> None:
        """Gives the function its recorded outcomes, until it waits for a new one or has ended."""
        await self._playback.catch_up()
        if self._main.done() and self._playback.unasked:
            # Asyncio tasks that the function has left behind may still ask for them.
            self._wakeup.clear()
            await self._wakeup.wait(PARK_SECONDS)
            await self._playback.catch_up()
        await self._check_branches()

    def _start_fresh(self) -> None:
        playback = self._playback
        has_bug = self._main.done() and (self._main.cancelled() or self._main.result().kind == "bug")
        if playback.mismatch or self._block or has_bug or self._is_draining:
            return
        if playback.fresh and playback.size > ENTRIES_MAX:
            self._block = f"the journal is full (journal-full): it takes {ENTRIES_MAX} entries; use restart or children"
            return
        fresh, playback.fresh = playback.fresh, []
        for operation in fresh:
            if operation.name not in self._steps and operation.name not in playback.journal.ranks:
                self._start(operation)
        self._ops += playback.notes.values()
        playback.notes.clear()

    def _start(self, operation: Operation[Any]) -> None:
        # The cluster itself cancels a wait. An operation that nobody awaits would swallow the cancellation.
        if self._is_cancel_pending and operation.is_awaited and operation.identity.type != "wait":
            self._is_cancel_pending = False
            self._ops.append({name: value for name, value in operation.op(cancelled=True).items() if name != "value"})
        elif isinstance(operation.work, Step):
            self._steps[operation.name] = asyncio.create_task(self._run_step(operation, operation.work))
        else:
            self._ops.append(operation.op())

    async def _run_step(self, operation: Operation[Any], step: Step) -> None:
        """Runs one attempt, and leaves its op for the next commit."""
        name = operation.name
        try:
            # A step's timeout begins when it has its thread.
            async with contextlib.nullcontext() if step.task.is_async else self._thread_places:
                if self._is_draining:
                    self._playback.fresh.append(operation)
                else:
                    current = next_attempt(self._run, name, self._playback.journal.entries.get(name))
                    started_at = time_text(self._now())
                    fields, blocks = await attempt(step, current, self._run.queue, self._threads)
                    if blocks:
                        self._block = f"the on_failure function `{name}` failed: {fields['error']}"
                    self._finished.append(operation.op(started_at=started_at, **fields))
        except Exception as error:
            self._block = f"the options of `{name}` do not work: {describe(error)}"
        del self._steps[name]
        self._wakeup.set()

    async def _commit(self, then: Any) -> bool:
        """False if it has ended the lease."""
        waiting = self._finished + self._ops
        count = fitting(waiting)
        ops, finished = waiting[:count], self._finished[:count]
        self._finished, self._ops = self._finished[count:], self._ops[count - len(finished) :]
        then = then if count == len(waiting) else "continue"
        if then != "continue":
            self._playback.close()
        try:
            answer = await self._lease.commit(ops, then)
        except RefusedError as error:
            if self._block is not None or (then == "continue" and not ops):
                await self._lease.commit([], {"block": shortened(self._block or str(error))})
                return False
            # The steps that have run are still recorded, together with the block.
            self._block = f"the cluster has refused an operation: {error}"
            self._finished, self._ops = finished + self._finished, []
            return True
        if then != "continue":
            return False
        self._learn(ops, answer)
        self._replay_after(finished)
        return True

    def _learn(self, ops: list[dict[str, Any]], answer: Answer) -> None:
        for entry in changed_entries(ops, answer["news"], self._playback.journal.entries):
            self._playback.learn(entry)
        self._has_more_news = answer["has_more"]
        self._is_cancel_pending = answer["cancel_pending"] and not any(op.get("cancelled") for op in self._ops)

    # The start and the end of a pass

    def _begin(self, journal: Journal) -> None:
        run = self._run.payload
        self._playback = Playback(journal, self._wakeup.set, self._now)
        origin = Origin(key=self._key, input=run["input"], code_version=run["code_version"])
        self._main = lifecycle.begin(self._definition, self._playback, origin)

    def _now(self) -> datetime:
        now, since = self._leased_at
        return now + timedelta(seconds=time.monotonic() - since)

    async def _check_branches(self) -> None:
        """Unchanged code asks for all entries without a new outcome. Otherwise a branch may have renamed a step."""
        playback = self._playback
        while playback.unasked and not playback.mismatch:
            new = next((one.name for one in playback.fresh if one.name not in playback.journal.entries), None)
            if new is None:
                return
            self._wakeup.clear()
            has_changed = await self._wakeup.wait(BRANCH_SECONDS)
            await playback.catch_up()
            if not has_changed:
                playback.mismatch = playback.mismatch or lifecycle.left_over(playback, place=f"asks for `{new}`")

    def _ending(self) -> Any:
        """The `then` of the next commit, when no step runs."""
        ending = self._main.result() if self._main.done() and not self._main.cancelled() else None
        if reason := self._playback.mismatch or self._block:
            return self._blocked(reason)
        if ending is None or (self._is_draining and self._playback.fresh):
            return {"release": {}} if self._is_draining else "continue"
        place = f"has failed with {ending.value!r}" if ending.kind == "fail" else "has ended"
        if ending.kind != "bug" and (reason := lifecycle.left_over(self._playback, place=place)):
            return self._blocked(reason)
        return then_of(self._definition, self._run, ending)

    def _blocked(self, reason: str) -> Any:
        log.warning("%s is blocked: %s", self._run.id, reason)
        return {"block": shortened(reason)}

    def _replay_after(self, finished: list[dict[str, Any]]) -> None:
        journal = self._playback.journal
        is_due = len(journal.entries) <= REPLAYED_ENTRIES or len(journal.entries) % REPLAYED_ENTRIES == 0
        is_idle = not (self._steps or self._finished or self._ops or self._playback.mismatch)
        if self._replays and finished and is_due and is_idle:
            self._playback.close()
            self._begin(journal)

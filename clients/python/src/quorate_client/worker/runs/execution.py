"""`Execution`: one lease of a workflow. It replays the function, runs the new steps, and commits.

```text
_run_function ──▶ _start_fresh ──▶   Steps   ──▶ _commit ──▶ the cluster's log
      ▲                                                             │
      └───────────────── journal ◀── _learn ◀── answer ─────────────┘
```

The function gets an outcome only after the cluster has recorded it. There is one commit at a time; whatever happens
meanwhile goes into the next one.

The last step has a commit apart from the end of the run, so that no code sees a result before it is durable.
"""

from __future__ import annotations

import logging
import time
from concurrent import futures
from datetime import datetime, timedelta
from typing import Any

from ...durable.errors import NOT_STORED
from ...durable.large import LargeValueError, piece_names, pieces_in, read_journal
from ...durable.types import Entry, Origin
from ...durable.values import time_of
from ...values.envelopes import CodecError, each
from ...values.spans import span_text
from ...workflows import lifecycle
from ...workflows.definition import WorkflowDef
from ...workflows.full_journal import ENTRIES_MAX, FULL_ERROR, stop_op, unshared
from ...workflows.journal import Journal
from ...workflows.markers import FULL, PATCH, PREFIX, STOP
from ...workflows.operation import Operation
from ...workflows.patches import patched_version
from ...workflows.playback import Playback
from ...workflows.steps import Step
from ..codec_retries import RetryingCodec
from ..leased import Leased
from .cache import RunCache
from .commits import Answer, Lease, RefusedError, fitting, shortened
from .packing import Packing
from .protocol import HAND_BACK_SECONDS
from .records import changed_entries, then_of
from .step_turns import StepTurns
from .steps import Steps, was_begun
from .undo import SharedUndo, is_undo
from .wakeup import Wakeup

log = logging.getLogger("quorate.worker")

NEWS_SECONDS = 0.5
"""While a step runs beside an open wait, the worker asks this often if the wait is over."""

REPLAYED_ENTRIES = 100
"""With `replays`, a longer journal is replayed only once for each so many entries."""

_DELIVERED = b"delivered"


class Execution:
    def __init__(
        self,
        definition: WorkflowDef[..., Any],
        run: Leased,
        lease: Lease,
        threads: futures.Executor,
        *,
        replays: bool,
        cache: RunCache | None = None,
    ) -> None:
        self._definition = definition
        self._run = run
        self._key = run.id.split(":", 2)[2]
        self._lease = lease
        self._replays = replays
        self._wakeup = Wakeup()
        self._leased_at = time_of(run.payload["now"]), time.monotonic()
        self._is_cancel_pending: bool = run.payload["cancel_pending"]
        self._is_cancel_requested: bool = run.payload["cancel_requested"]
        self._has_more_news = False
        self._block: str | None = None
        self._is_full = False
        """True if the function is to be stopped, because its operations do not fit into the journal."""
        self._cache = cache or RunCache()
        self._caller = self._cache.caller_for(run, definition.app.caller)
        self._packing = Packing(self._caller, run.queue, self._key)
        self._steps = Steps(run, StepTurns(definition), threads, self._wakeup.set, self._now, self._caller)
        self._input: Any = None
        self._then: Any = None
        """The end of the run, once its value is packed."""
        self._started: list[dict[str, Any]] = []
        """The ops of operations that are no steps, with plain values."""
        self._finished: list[dict[str, Any]] = []
        """The packed ops of steps, which wait for a commit."""
        self._ops: list[dict[str, Any]] = []
        """The other packed ops."""
        self._unlearned: list[dict[str, Any]] = []
        """Recorded ops that come after news which the worker has not got yet."""

    def drain(self) -> None:
        self._steps.is_draining = True
        self._wakeup.set()

    async def run(self) -> None:
        """Returns when the lease is over."""
        entries = self._run.payload["journal"]
        if self._run.payload["has_more"]:
            entries = await read_journal(self._definition.app.caller, self._run.queue, self._key, entries)
        if (version := patched_version(entries)) > self._definition.version:
            log.warning("%s is left to other workers, because it has a patch of version %s", self._run.id, version)
            await self._lease.commit([], {"release": {"delay": span_text(HAND_BACK_SECONDS)}})
            return
        was_refused = self._run.payload.get("journal_full", False)
        if was_refused and self._run.payload["cancel_requested"] and all(one["name"] != FULL for one in entries):
            await self._lease.commit([stop_op(is_cancelled=True)], {"release": {}})
            return
        await self._packing.load(entries)
        self._undo = SharedUndo(self._packing.journal, was_refused=was_refused)
        if not await self._receive_input():
            return
        if isinstance(self._caller.codec, RetryingCodec):
            self._caller.codec.has_work_begun = True
        self._begin(self._packing.journal, int(self._cache.get(self._run, _DELIVERED) or -1))
        try:
            while await self._advance():
                pass
        finally:
            self._playback.close()
            self._steps.cancel()

    # The path of a step, in its order

    async def _advance(self) -> bool:
        """Commits once, or waits for something to commit. False when the lease is over."""
        steps = self._steps
        await self._run_function()
        self._wakeup.clear()
        if self._playback.fresh or self._playback.notes:
            self._start_fresh()
        await self._pack()
        is_busy = bool(steps.running or steps.finished)
        then = "continue" if is_busy or self._has_more_news else await self._ending()
        if then != "continue" or self._finished or self._ops or self._has_more_news:
            return await self._commit(then)
        if not (is_busy or self._watches_strays()):
            self._cache.put(self._run, _DELIVERED, b"%d" % self._playback.delivered)
            return await self._commit("park")
        is_waiting = len(self._playback.unresolved) > len(steps.running)
        return await self._wakeup.wait(NEWS_SECONDS if is_waiting else None) or await self._commit("continue")

    async def _run_function(self) -> None:
        """Gives the function its recorded outcomes, until it waits for a new one or has ended."""
        playback = self._playback
        await playback.catch_up()
        # Unchanged code asks for all entries without a new outcome. Otherwise a branch may have renamed a step.
        if playback.unasked and not playback.mismatch:
            new = next((one.name for one in playback.fresh if one.name not in playback.journal.entries), None)
            playback.mismatch = new and lifecycle.left_over(playback, place=f"asks for `{new}`")

    def _start_fresh(self) -> None:
        playback = self._playback
        has_bug = self._main.done() and (self._main.cancelled() or self._main.result().kind == "bug")
        if playback.mismatch or self._block or self._steps.block or has_bug or self._steps.is_draining:
            return
        if self._is_full:
            return
        if not all(map(is_undo, playback.fresh)) and playback.size > ENTRIES_MAX:
            # A run that has ignored `should_restart` is kept, because new code can still restart it.
            is_fan_out = not playback.usage.is_high()
            self._is_full = self._is_cancel_requested or (playback.has_undo and is_fan_out)
            self._block = None if self._is_full else FULL_ERROR
            return
        fresh, playback.fresh, is_stopping = playback.fresh, [], playback.is_stopping
        for operation in fresh:
            if is_stopping and operation.name != STOP:
                playback.fresh.append(operation)
            elif operation.name not in self._steps.running and operation.name not in playback.journal.ranks:
                self._start(operation, playback.journal.entries.get(operation.name))
        if not is_stopping:
            self._started += playback.notes.values()
            playback.notes.clear()

    def _start(self, operation: Operation[Any], entry: Entry | None) -> None:
        is_shared = self._undo.takes(operation, self._playback)
        if not is_shared and self._meets_cancellation(operation, entry):
            self._is_cancel_pending = False
            op = operation.op(cancelled=True)
            self._started.append({name: op[name] for name in op.keys() - {"value", "error"}})
        elif isinstance(operation.work, Step):
            self._steps.start(operation, operation.work, entry)
        elif operation.name.startswith(PATCH):
            # It comes first in the commit. A later operation without it would make the patch false in a replay.
            self._finished.append(operation.op())
        elif not operation.is_stopped:
            self._started.append(operation.op())

    def _meets_cancellation(self, operation: Operation[Any], entry: Entry | None) -> bool:
        """The cluster itself cancels a wait. An operation that nobody awaits would swallow the cancellation."""
        if operation.identity.type == "wait" or operation.name.startswith(PREFIX) or was_begun(entry):
            return False
        return operation.is_stopped or (self._is_cancel_pending and operation.is_awaited)

    async def _pack(self) -> None:
        """Ops that come while a codec works go into the next commit. A step that streams would delay this one."""
        finished, self._steps.finished = self._steps.finished, []
        started, self._started = self._started, []
        # A full journal cannot take the copies of a child's pieces.
        self._finished += [] if self._undo.is_journal_full else self._packing.ops
        self._packing.ops = []
        for ops in await each(lambda _, op: self._packed([op]), self._caller.codec, finished):
            self._finished += ops
        if started:
            self._ops += await self._packed(started)

    async def _packed(self, ops: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """After an error the lease goes on, so that the steps which have run are recorded."""
        try:
            return await self._packing.packed_ops(ops)
        except (CodecError, LargeValueError) as error:
            names = ", ".join(f"`{op['name']}`" for op in ops[:5] if "name" in op)
            self._block = f"a value of {names} cannot be stored: {error}"
            return []

    async def _commit(self, then: Any) -> bool:
        """False if it has ended the lease."""
        # The function would get these outcomes in another order than the journal has them.
        waiting = [] if self._has_more_news else self._finished + self._ops
        count = fitting(waiting)
        ops, finished = waiting[:count], self._finished[:count]
        self._finished, self._ops = self._finished[count:], self._ops[count - len(finished) :]
        then = then if count == len(waiting) else "continue"
        if then != "continue":
            self._playback.close()
        try:
            answer = await self._lease.commit(self._undo.stored(ops), then)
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
        self._steps.recorded(finished)
        await self._learn(ops, answer)
        if self._replays:
            self._replay_after(finished)
        return True

    async def _learn(self, ops: list[dict[str, Any]], answer: Answer) -> None:
        ops, news = self._unlearned + ops, [unshared(entry) for entry in answer["news"]]
        self._is_cancel_requested = answer["cancel_requested"]
        self._has_more_news = answer["has_more"]
        if ops and self._has_more_news and not {op.get("name") for op in ops} & {entry["name"] for entry in news}:
            self._unlearned, ops = ops, []
        else:
            self._unlearned = []
        for entry in await self._packing.all_opened(changed_entries(ops, news, self._playback.journal.entries)):
            self._playback.learn(entry)
        self._is_cancel_pending = answer["cancel_pending"] and not any(op.get("cancelled") for op in self._ops)

    # The start and the end of a pass

    async def _receive_input(self) -> bool:
        """False if the lease is over, because pieces of the input are missing."""
        data, journal = self._run.payload["input"], self._packing.journal
        while pieces_in(journal.entries, data) is None:
            waits = self._packing.input_waits(data)
            if not waits and not self._has_more_news:
                statuses = {journal.entries[name]["status"] for name in piece_names(data) if name in journal.entries}
                failure = {"fail": "the input is incomplete, because its sender was interrupted"}
                await self._lease.commit(
                    [], "cancelled" if "cancelled" in statuses else failure if "timeout" in statuses else "park"
                )
                return False
            answer = await self._lease.commit(waits, "continue")
            self._has_more_news, self._is_cancel_pending = answer["has_more"], answer["cancel_pending"]
            for entry in changed_entries(waits, answer["news"], journal.entries):
                journal.put(entry)
        self._input = await self._packing.input(data)
        return True

    def _begin(self, journal: Journal, delivered_before: int) -> None:
        run = self._run.payload
        playback = self._playback = Playback(journal, self._wakeup.set, self._now)
        playback.delivered_before = delivered_before
        playback.deadline = time_of(run["deadline_at"]) if "deadline_at" in run else None
        playback.lease = (time_of(run["lease_until"]) - self._leased_at[0]).total_seconds()
        playback.usage.add_pieces(run["input"])
        origin = Origin(key=self._key, input=self._input, code_version=run["code_version"])
        self._main = lifecycle.begin(self._definition, playback, origin)

    def _now(self) -> datetime:
        now, since = self._leased_at
        return now + timedelta(seconds=time.monotonic() - since)

    def _watches_strays(self) -> bool:
        """Only this lease knows of threads that an undo has to wait for, so the run is not parked before their end."""
        return bool(self._steps.strays) and (self._playback.has_undo or self._run.payload.get("is_child", False))

    async def _ending(self) -> Any:
        """The `then` of the next commit, when no step runs."""
        ending = self._main.result() if self._main.done() and not self._main.cancelled() else None
        is_draining = self._steps.is_draining
        if reason := self._playback.mismatch or self._block or self._steps.block:
            return self._blocked(reason)
        if self._is_full:
            return await self._stop_when_full()
        if ending is None or (is_draining and (self._playback.fresh or self._steps.has_skipped)):
            return {"release": {}} if is_draining and not self._watches_strays() else "continue"
        place = f"has failed with {ending.value!r}" if ending.kind == "fail" else "has ended"
        if ending.kind != "bug" and (reason := lifecycle.left_over(self._playback, place=place)):
            return self._blocked(reason)
        if ending.kind != "succeed" and self._watches_strays() and not await self._steps.strays_have_ended():
            return self._blocked(self._steps.stray_reason())
        if self._then is None:
            try:
                ops, self._then = await self._packing.packed_then(then_of(self._definition, self._run, ending))
            except (CodecError, LargeValueError) as error:
                return self._blocked(f"{NOT_STORED}: {error}")
            self._ops += ops + self._undo.closing_ops()
        return self._then

    async def _stop_when_full(self) -> Any:
        """The next lease finds the marker in the journal. It then stops the function, and undoes the run."""
        if self._watches_strays() and not await self._steps.strays_have_ended():
            return self._blocked(self._steps.stray_reason())
        if self._then is None:
            self._ops.append(stop_op(is_cancelled=self._is_cancel_requested))
            self._then = {"release": {}}
        return self._then

    def _blocked(self, reason: str) -> Any:
        log.warning("%s is blocked: %s", self._run.id, reason)
        return {"block": shortened(reason)}

    def _replay_after(self, finished: list[dict[str, Any]]) -> None:
        journal, steps = self._playback.journal, self._steps
        is_due = len(journal.entries) <= REPLAYED_ENTRIES or len(journal.entries) % REPLAYED_ENTRIES == 0
        is_idle = not (steps.running or steps.finished or self._finished or self._ops or self._has_more_news)
        if finished and is_due and is_idle and not self._playback.mismatch:
            self._playback.close()
            self._begin(journal, self._playback.delivered)

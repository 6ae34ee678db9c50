"""`Playback`: one pass of a workflow's function over its journal. It runs no step, and sends no request.

```text
function ── ask ──▶ Playback ── fresh operations ──▶ worker
         ◀─ outcomes ──┴── Journal ◀── entries ───────┘
```

Outcomes reach the function one at a time, in the order in which the cluster has recorded them. So `asyncio.gather`
raises the same one of two errors in each pass, and a race has the same winner. The next outcome comes when the pass's
own event loop has nothing left to run.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, TypeVar

from ..durable.types import Entry
from ..durable.values import time_of
from ..values.spans import time_text
from .journal import Identity, Journal, MismatchError, Names, entry_type
from .loop import Closed, WorkflowLoop, present_site
from .markers import CHILDREN, FULL, STOP, is_marker
from .operation import Operation, Stopped, is_cancellation
from .sites import Site
from .steps import Step, running_step
from .usage import Usage

T = TypeVar("T")


class Playback:
    def __init__(self, journal: Journal, changed: Callable[[], None], clock: Callable[[], datetime]) -> None:
        """`changed` is called when there is something new to do. `clock` tells the cluster's time."""
        self.journal = journal
        self.changed = changed
        self.clock = clock
        self.loop = WorkflowLoop(self._block)
        self.main: asyncio.Task[Any] | None = None
        self.unresolved: dict[str, Operation[Any]] = {}
        """The operations whose outcome the function has not got."""
        self.fresh: list[Operation[Any]] = []
        """The operations that have to be started: new ones, and steps whose next attempt is due."""
        self.notes: dict[str, dict[str, Any]] = {}
        """Ops without an entry that have to be sent. A later one replaces that of the same key."""
        self.failed: list[Operation[Any]] = []
        """The steps that have failed."""
        self.usage = Usage()
        self.mismatch: str | None = None
        self.deadline: datetime | None = None
        self.lease = 0.0
        """The length of the worker's lease, in seconds."""
        self.has_undo = False
        self.is_ending = False
        """True once the function has ended. Asyncio tasks that it has left behind start nothing new."""
        self.is_full = False
        """True once the function was stopped because of its full journal."""
        self.is_closed = False
        self.delivered = 0
        """The number of outcomes that the function has got."""
        self.delivered_before = -1
        """The same at the end of an earlier pass, if this process knows it."""
        self._names = Names()
        self._unasked = dict.fromkeys(name for name, entry in journal.entries.items() if not is_marker(entry))
        self._ready: list[tuple[int, str]] = []
        self._has_found_entry = False
        """True if the function has asked for a recorded operation since its last outcome."""
        self._cancellation = _Cancellation()
        if (stop := journal.entries.get(STOP)) is not None:
            self._stop_at(time_of(stop["any"][0]["until"]))
        self.overflow = self.mark(FULL, {"op": "step"}, lambda _: None) if FULL in journal.entries else None
        """Its outcome stops the function at the same place in each pass."""

    @property
    def was_here(self) -> bool:
        """True if the journal proves that an earlier pass has reached the present place.

        Only recorded operations prove that. Outcomes do not, because several can arrive before a run wakes up.
        """
        undo_is_ahead = CHILDREN in self.journal.entries and not self.is_ending
        return bool(self._unasked) or self._has_found_entry or undo_is_ahead

    @property
    def is_replaying(self) -> bool:
        return self.was_here or self.delivered <= self.delivered_before

    @property
    def size(self) -> int:
        """The number of entries once all operations so far are recorded."""
        return len(self.journal.entries) + len(set(self.unresolved).difference(self.journal.entries))

    @property
    def unasked(self) -> list[str]:
        """The names of the entries that the function has not asked for."""
        return list(self._unasked)

    @property
    def is_stopping(self) -> bool:
        """True if the function is about to be stopped, so that its new operations should not start."""
        stop_at = self._cancellation.stop_at
        return stop_at is not None and STOP in self.unresolved and not self.is_ending and stop_at <= self.clock()

    def ask_step(self, step: Step) -> Operation[Any]:
        """A step that has to run goes into `fresh`, where the worker's `Execution` finds it."""
        return self.ask(step.task.name, step.chosen_name, step.hash, step, step.result)

    def ask(
        self,
        label: str,
        chosen: str | None,
        hashed: str | None,
        work: Step | dict[str, Any],
        read: Callable[[Entry], T],
    ) -> Operation[T]:
        """Names an operation, and compares it with the journal. After a difference, every call raises `Closed`."""
        self.check_open()
        is_main, site = asyncio.current_task() is self.main, present_site()
        self._note_site(site)
        try:
            place = self._names.next(chosen or label, is_chosen=bool(chosen), is_main=is_main)
            identity = Identity(*place, _type_of(work), hashed)
            entry = self.journal.find(identity)
        except MismatchError as error:
            self.loop.block(str(error))
        if entry is None and self.is_ending:
            if not is_main:
                raise Closed
            entry = self.journal.find_replaced(identity)
        self._unasked.pop(identity.name, None)
        self._has_found_entry |= entry is not None
        operation = self._add(Operation(identity, work, read), entry)
        operation.site = site
        return operation

    def mark(self, name: str, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> Operation[T]:
        """Like `ask`, for a marker. It takes no position, so code and journal need not agree on it."""
        return self._add(
            Operation(Identity(name, None, _type_of(work), None), work, read), self.journal.entries.get(name)
        )

    def check_open(self) -> None:
        if running_step.get(None) is not None:
            raise RuntimeError("a step cannot use the context of its workflow, because a replay does not run the step")
        if self.is_closed or self.mismatch is not None:
            raise Closed
        if self.is_full and not self.is_ending:
            raise Stopped("the journal is full")

    def note(self, key: str, op: dict[str, Any]) -> None:
        if not self.is_closed:
            self.notes[key] = op
            self.changed()

    def cancel_child(self, name: str) -> None:
        if self.is_full and name not in self.journal.entries:
            return
        if name not in self.journal.ranks or is_cancellation(self.journal.entries[name]):
            self.note(f"cancel {name}", {"op": "cancel", "child": name})

    def learn(self, entry: Entry) -> None:
        """The cluster has recorded or changed an entry."""
        if entry["name"] in self.journal.ranks:
            return
        self.journal.put(entry)
        if operation := self.unresolved.get(entry["name"]):
            self._schedule(operation, entry)

    async def catch_up(self) -> None:
        """Gives the function the outcomes that it has asked for, until it waits for another one or has ended."""
        if self._ready or self.loop.has_work:
            with self.loop:
                self.loop.run_until_idle()
                while self._ready and self.mismatch is None:
                    self._deliver(heapq.heappop(self._ready)[1])
                    self.loop.run_until_idle()
        if self.main is not None and not self.main.done() and not self.is_closed:
            self._check_waits()

    def close(self) -> None:
        """Cancels the function. Whatever it does while it unwinds, nothing is recorded."""
        if not self.is_closed:
            self.is_closed = True
            with self.loop:
                for operation in self.unresolved.values():
                    operation.close()
                self.loop.cancel_all()

    def _add(self, operation: Operation[T], entry: Entry | None) -> Operation[T]:
        self.unresolved[operation.name] = operation
        operation.follows_cancellation = self._cancellation.is_met
        self._schedule(operation, entry)
        self.changed()
        return operation

    def _schedule(self, operation: Operation[Any], entry: Entry | None) -> None:
        if entry is not None and entry["status"] != "open":
            heapq.heappush(self._ready, (self.journal.ranks[operation.name], operation.name))
        elif entry is None or (entry["type"] == "step" and not entry.get("retry_at")):
            self.fresh.append(operation)

    def _deliver(self, name: str) -> None:
        entry, operation, cancellation = self.journal.entries[name], self.unresolved[name], self._cancellation
        self.delivered += 1
        self._has_found_entry = False
        is_cancelled = is_cancellation(entry)
        if name == STOP or (is_cancelled and operation.follows_cancellation and not operation.is_stopped):
            self._stop()
        if is_cancelled:
            cancellation.is_met = True
            cancellation.is_heard |= not operation.is_abandoned
            cancellation.children += [name] if entry["type"] == "child" else []
        elif entry["type"] == "step" and entry["status"] == "failed":
            self.failed.append(operation)
        if not is_marker(entry):
            self.usage.add(entry)
        self.unresolved.pop(name).resolve(entry)
        if name == FULL:
            self._give_up()

    def _give_up(self) -> None:
        """Stops the function, and forgets all operations that would need a further record."""
        self.is_full = True
        self.fresh.clear()
        self.notes.clear()
        for name, operation in list(self.unresolved.items()):
            operation.stop()
            is_open_step = isinstance(operation.work, Step) and name not in self.journal.ranks
            if is_open_step or name not in self.journal.entries:
                del self.unresolved[name]
        # It may be waiting for something other than an operation, such as a queue that its asyncio tasks fill.
        if self.main is not None and not self.is_ending:
            self.main.cancel()

    def _check_waits(self) -> None:
        """Called when the function has got all its outcomes, and has not ended."""
        cancellation = self._cancellation
        for operation in self.unresolved.values():
            if operation.has_waiters:
                break
        else:
            self.loop.refuse_wait(self.loop.tasks[0])
        if cancellation.is_met and not self.is_ending:
            # The cluster has let their running attempts go on, in case that an undo follows.
            while cancellation.children:
                self.cancel_child(cancellation.children.pop())
            if not cancellation.is_heard:
                self._stop_at(self.clock())

    def _block(self, reason: str) -> None:
        if not self.is_closed:
            self.mismatch = self.mismatch or reason
            self.changed()

    # A function that goes on after its cancellation

    def _note_site(self, site: Site) -> None:
        """A function that returns to an earlier place is in a loop, and is not cleaning up."""
        cancellation = self._cancellation
        if not cancellation.is_met:
            cancellation.sites.add(site)
        elif site in cancellation.sites and not self.is_ending:
            if cancellation.is_stopped:
                raise Stopped("the workflow was cancelled again")
            if self.deadline is not None:
                self._stop_at(self.deadline)

    def _stop_at(self, time: datetime) -> None:
        if self._cancellation.stop_at is None:
            self._cancellation.stop_at = time
            self.mark(STOP, {"op": "wait", "any": [{"until": time_text(time)}]}, lambda _: None)

    def _stop(self) -> None:
        if not self.is_ending:
            self._cancellation.is_stopped = True
            for operation in self.unresolved.values():
                operation.stop()


@dataclass
class _Cancellation:
    is_met: bool = False
    is_heard: bool = False
    """False if only waits have met it whose asyncio tasks were cancelled."""
    is_stopped: bool = False
    stop_at: datetime | None = None
    sites: set[Site] = field(default_factory=set)
    """The places of the operations before it."""
    children: list[str] = field(default_factory=list)
    """The children that have met it."""


def _type_of(work: Step | dict[str, Any]) -> str:
    return "step" if isinstance(work, Step) else entry_type(work)

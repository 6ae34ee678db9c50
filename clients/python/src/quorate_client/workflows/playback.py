"""`Playback`: one pass of a workflow's function over its journal. It runs no step, and sends no request.

```text
function ── ask ──▶ Playback ── fresh operations ──▶ worker
         ◀─ outcomes ──┴── Journal ◀── entries ───────┘
```

Outcomes reach the function one at a time, in the order in which the cluster has recorded them. So `asyncio.gather`
raises the same one of two errors in each pass.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable
from datetime import datetime
from typing import Any, TypeVar

from ..durable.types import Entry
from .journal import Identity, Journal, MismatchError, Names
from .operation import Closed, Operation
from .steps import Step, running_step

T = TypeVar("T")

QUIET_ROUNDS = 3
"""Rounds of the event loop without a new operation, after which the function is taken to wait."""

UNWIND_ROUNDS = 20
"""The same where the order matters: an error needs a few rounds for each `gather` that it passes."""


class Playback:
    def __init__(self, journal: Journal, changed: Callable[[], None], clock: Callable[[], datetime]) -> None:
        """`changed` is called when there is something new to do. `clock` tells the cluster's time."""
        self.journal = journal
        self.changed = changed
        self.clock = clock
        self.main: asyncio.Task[Any] | None = None
        self.unresolved: dict[str, Operation[Any]] = {}
        """The operations whose outcome the function has not got."""
        self.fresh: list[Operation[Any]] = []
        """The operations that have to be started: new ones, and steps whose next attempt is due."""
        self.notes: dict[str, dict[str, Any]] = {}
        """Ops without an entry that have to be sent. A later one replaces that of the same key."""
        self.mismatch: str | None = None
        self.is_ending = False
        """True once the function has ended. Asyncio tasks that it has left behind start nothing new."""
        self.is_closed = False
        self._names = Names()
        self._asked = 0
        self._unasked = dict.fromkeys(journal.entries)
        self._ready: list[tuple[int, str]] = []
        self._delivered = 0
        self._recorded = len(journal.ranks)
        self._has_branches = False

    @property
    def is_replaying(self) -> bool:
        return bool(self._unasked) or self._delivered < self._recorded

    @property
    def size(self) -> int:
        """The number of entries once all operations so far are recorded."""
        return self._asked + len(self._unasked)

    @property
    def unasked(self) -> list[str]:
        """The names of the entries that the function has not asked for."""
        return list(self._unasked)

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
        if running_step.get(None) is not None:
            raise RuntimeError("a step cannot use the context of its workflow, because a replay does not run the step")
        if self.is_closed or self.mismatch is not None:
            raise Closed
        is_main = asyncio.current_task() is self.main
        self._has_branches |= not is_main
        try:
            place = self._names.next(chosen or label, is_chosen=bool(chosen), is_main=is_main)
            identity = Identity(*place, "step" if isinstance(work, Step) else work["op"], hashed)
            entry = self.journal.find(identity)
        except MismatchError as error:
            self.mismatch = str(error)
            self.changed()
            raise Closed from None
        if entry is None and self.is_ending and not is_main:
            raise Closed
        operation = self.unresolved[identity.name] = Operation(identity, work, read)
        self._asked += 1
        self._unasked.pop(identity.name, None)
        self._schedule(operation, entry)
        self.changed()
        return operation

    def note(self, key: str, op: dict[str, Any]) -> None:
        if not self.is_closed:
            self.notes[key] = op
            self.changed()

    def cancel_child(self, name: str) -> None:
        if name not in self.journal.ranks:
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
        rounds = QUIET_ROUNDS
        while True:
            await self._quiet(rounds)
            if self._unasked and not self._is_next_ready():
                await self._quiet(UNWIND_ROUNDS)
            if not self._ready or self.mismatch is not None:
                return
            _, name = heapq.heappop(self._ready)
            entry = self.journal.entries[name]
            self._delivered += 1
            self.unresolved.pop(name).resolve(entry)
            rounds = QUIET_ROUNDS if entry["status"] == "done" else UNWIND_ROUNDS

    def close(self) -> None:
        """Cancels the function. Whatever it does while it unwinds, nothing is recorded."""
        self.is_closed = True
        for operation in self.unresolved.values():
            operation.close()
        if self.main is not None:
            self.main.cancel()

    def _schedule(self, operation: Operation[Any], entry: Entry | None) -> None:
        if entry is not None and entry["status"] != "open":
            heapq.heappush(self._ready, (self.journal.ranks[operation.name], operation.name))
        elif entry is None or (entry["type"] == "step" and not entry.get("retry_at")):
            self.fresh.append(operation)

    def _is_next_ready(self) -> bool:
        return bool(self._ready) and self._ready[0][0] <= self._delivered

    def _is_at_rest(self) -> bool:
        """True if a function without branches has ended, or awaits its only open operation."""
        if self._has_branches or self.main is None or len(self.unresolved) > 1:
            return False
        return next(iter(self.unresolved.values())).is_awaited if self.unresolved else self.main.done()

    async def _quiet(self, rounds: int) -> None:
        left = rounds
        while left and not (rounds == QUIET_ROUNDS and self._is_at_rest()):
            asked = self._asked
            await asyncio.sleep(0)
            if rounds == QUIET_ROUNDS and self._is_next_ready():
                return
            left = left - 1 if asked == self._asked else rounds

"""`Operation`: what the methods of a workflow's context return."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator
from typing import Any, Generic, TypeVar

from ..durable.errors import Cancelled
from ..durable.types import Entry
from .journal import Identity
from .steps import Step

T = TypeVar("T")


class Closed(asyncio.CancelledError):
    """The context records nothing any more, because the run is parked or goes on elsewhere."""


class Operation(Generic[T]):
    """It is under way from its creation. It may be awaited never, or several times."""

    def __init__(self, identity: Identity, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> None:
        """`work` is a step to run, or the op that records it. `read` returns or raises its outcome."""
        self.identity = identity
        self.name = identity.name
        self.work = work
        self.outcome: Entry | None = None
        self.is_awaited = False
        self._read = read
        self._waiters: list[asyncio.Future[None]] = []
        self._is_closed = False

    def op(self, **fields: Any) -> dict[str, Any]:
        """The op that records it, with further fields."""
        name, position, kind, hashed = self.identity
        op = {"op": kind, "name": name, "position": position, "hash": hashed}
        given = {field: value for field, value in op.items() if value is not None}
        return given | (self.work if isinstance(self.work, dict) else {}) | fields

    def resolve(self, outcome: Entry) -> None:
        self.outcome = outcome
        self._wake()

    def close(self) -> None:
        self._is_closed = True
        self._wake()

    async def ended(self) -> Entry:
        if self.outcome is None and not self._is_closed:
            # Each waiter has its own future, so that the cancellation of one leaves the others alone.
            self._waiters.append(asyncio.get_running_loop().create_future())
            await self._waiters[-1]
        if self.outcome is None:
            raise Closed
        return self.outcome

    def __await__(self) -> Generator[Any, None, T]:
        self.is_awaited = True
        entry = yield from self.ended().__await__()
        # With an error, it is a child that was cancelled.
        if entry["status"] == "cancelled" and entry.get("error") is None:
            raise Cancelled(f"the workflow was cancelled at `{self.name}`")
        return self._read(entry)

    def _wake(self) -> None:
        while self._waiters:
            if not (waiter := self._waiters.pop(0)).done():
                waiter.set_result(None)

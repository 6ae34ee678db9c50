"""`Operation`: what the methods of a workflow's context return."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator
from typing import Any, Generic, NoReturn, TypeVar

from ..durable.errors import Cancelled
from ..durable.types import Entry
from .journal import Identity, MismatchError
from .loop import Closed, present_site, running_loop
from .sites import Site, line_of
from .steps import Step

T = TypeVar("T")


class Stopped(BaseException):
    """Ends a function that has gone on after `Cancelled`. `except Exception` does not catch it."""


def is_cancellation(entry: Entry) -> bool:
    """With an error, it is a child that was cancelled."""
    return entry["status"] == "cancelled" and entry.get("error") is None


def refuse_in_wait() -> NoReturn:
    reason = "gives asyncio.wait an operation, which is no task; use ctx.first, or wrap it in asyncio.ensure_future"
    running_loop().block(f"{line_of(present_site())} {reason}")


class Operation(Generic[T]):
    """It is under way from its creation. It may be awaited never, or several times."""

    def __init__(self, identity: Identity, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> None:
        """`work` is a step to run, or the op that records it. `read` returns or raises its outcome."""
        self.identity = identity
        self.name = identity.name
        self.work = work
        self.outcome: Entry | None = None
        self.is_awaited = False
        self.is_read = False
        """True once the code has got its outcome."""
        self.is_abandoned = False
        """True if the last asyncio task that awaited it was cancelled."""
        self.is_stopped = False
        self.follows_cancellation = False
        """True if the function had met a cancellation when it asked for it."""
        self.site: Site = ()
        self._read = read
        self._waiters: list[asyncio.Future[None]] = []
        self._is_closed = False

    @property
    def has_waiters(self) -> bool:
        return not all(waiter.done() for waiter in self._waiters)

    def op(self, **fields: Any) -> dict[str, Any]:
        """The op that records it, with further fields."""
        name, position, kind, hashed = self.identity
        op: dict[str, Any] = {"op": kind, "name": name}
        if position is not None:
            op["position"] = position
        if hashed is not None:
            op["hash"] = hashed
        return op | self.work | fields if isinstance(self.work, dict) else op | fields

    def resolve(self, outcome: Entry) -> None:
        self.outcome = outcome
        self._wake()

    def close(self) -> None:
        self._is_closed = True
        self._wake()

    def stop(self) -> None:
        """Those who await it get `Stopped`. A step that runs is still finished and recorded."""
        self.is_stopped = True
        self._wake()

    async def ended(self) -> Entry:
        while self.outcome is None:
            await self._changed()
        return self.outcome

    def add_done_callback(self, _: object) -> NoReturn:
        refuse_in_wait()

    def __await__(self) -> Generator[Any, None, T]:
        self.is_awaited, self.is_abandoned = True, False
        try:
            while self.outcome is None and not self.is_stopped:
                yield from self._changed().__await__()
        except asyncio.CancelledError:
            self.is_abandoned = not self.has_waiters
            raise
        self.is_read = True
        if self.outcome is None or self.is_stopped:
            raise Stopped(f"the workflow was cancelled again at `{self.name}`")
        if is_cancellation(self.outcome):
            raise Cancelled(f"the workflow was cancelled at `{self.name}`")
        try:
            return self._read(self.outcome)
        except MismatchError as error:
            running_loop().block(str(error))

    def _changed(self) -> asyncio.Future[None]:
        if self._is_closed:
            raise Closed
        # Each waiter has its own future, so that the cancellation of one leaves the others alone.
        self._waiters.append(running_loop().create_future())
        return self._waiters[-1]

    def _wake(self) -> None:
        while self._waiters:
            if not (waiter := self._waiters.pop(0)).done():
                waiter.set_result(None)

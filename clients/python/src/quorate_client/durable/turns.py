"""Makes the sends in an actor's method part of its commit. A method may run again, or reject its message."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from ..tasks.task import Signature
from .targets import task_op


@dataclass
class Outbox:
    """The sends of the message that runs."""

    nodes: list[str]
    ops: list[dict[str, Any]] = field(default_factory=list)
    is_open: bool = True
    """False after the method. An asyncio task that it has left behind sends for itself."""


outbox: ContextVar[Outbox | None] = ContextVar("quorate_outbox", default=None)


def send_with_turn(app: Any, ops: Callable[[], list[dict[str, Any]]]) -> bool:
    """Adds the ops to the commit. False outside of a method, and for another cluster."""
    present = outbox.get()
    if present is None or not present.is_open or present.nodes != app.nodes:
        return False
    present.ops += ops()
    return True


def enqueue_with_turn(app: Any, signatures: Sequence[Signature[Any]], idempotency_key: str | None) -> bool:
    """Tasks with an idempotency key are sent at once, because the key makes a repeated method harmless."""
    if outbox.get() is None or idempotency_key or not any(one.options.get("on_commit", True) for one in signatures):
        return False
    if any(one.options.get("unique_key") for one in signatures):
        raise RuntimeError("in an actor's method, a task with a unique_key needs idempotency_key=self.message_id")
    return send_with_turn(app, lambda: [task_op(one) | {"detach": True} for one in signatures])

"""The task that the present code belongs to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any


@dataclass(frozen=True)
class RunningTask:
    id: str
    """The same in all attempts. Use it as an idempotency key towards other systems."""
    name: str
    queue: str
    attempt: int
    """1 for the first attempt."""
    args: Sequence[Any] = field(default=(), compare=False, repr=False)
    kwargs: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    trace: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The trace context of the code that sent the task, as headers such as `traceparent`."""
    scheduled_for: datetime | None = None
    """For a task of a schedule: the time that it stands for, in UTC."""


def scheduled_time(text: str | None) -> datetime | None:
    """Reads the `scheduled_for` of a task or a lease."""
    return datetime.fromisoformat(text.replace("Z", "+00:00")) if text else None


class UnknownTaskError(Exception):
    """A function that looks up the code of its task has not found it. The worker hands the task back."""


running: ContextVar[RunningTask] = ContextVar("quorate_running_task")

in_workflow: ContextVar[bool] = ContextVar("quorate_in_workflow", default=False)
"""True in the function of a workflow, but not in its steps."""


def refuse_in_workflow() -> None:
    if in_workflow.get():
        raise RuntimeError(
            "a workflow cannot send a request itself, because each replay would repeat it; "
            "use ctx.call or ctx.send, or move the request into a step"
        )


def current_task() -> RunningTask:
    """The task that runs this code. Raises `LookupError` outside of a worker."""
    return running.get()

"""The options of tasks, and how they look in a request."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, cast

from typing_extensions import TypedDict

from ..values.keys import field_key
from ..values.spans import Span, span_text, time_left, time_text
from .celery import REPLACEMENTS


class TaskOptions(TypedDict, total=False):
    """Options of a function's tasks (`@app.task(…)`) or of one task (`apply_async(…)`).

    A negative `countdown` or `expires` counts as zero. `key` and `unique_key` may be any text: the client sends the
    SHA-256 hash of one that the API would refuse. A call with an `idempotency_key` carries no trace context, because a
    repeated request must have the same body. Workflows and `self.send` of actors refuse a task with `unique_key`.
    """

    queue: str
    countdown: Span | None
    """Time until the first attempt."""
    eta: datetime | None
    """Earliest start of the first attempt."""
    expires: Span | datetime | None
    """The task is given up after this duration, or at this time, also while it runs."""
    priority: int
    """0 to 9. Tasks with higher numbers come first."""
    unique_key: str | None
    """If the queue has a task with this key that has not ended, there is no new one."""
    key: str | int | None
    """The customer or tenant of the task. The keys of a queue take turns."""
    retries: int | None
    """Attempts after the first one. 0: at most one attempt, also if its worker dies. By default the queue decides."""
    backoff_min: Span | None
    """Pause before the second attempt. It doubles with each further one."""
    backoff_max: Span | None
    idempotency_key: str | None
    """Repeated calls with the same key and the same arguments create one task."""
    on_commit: bool
    """With `quorate_client.django`, a task is sent when the open transaction commits. False sends it at once."""


def check(options: Mapping[str, Any]) -> None:
    """Raises `TypeError` for an unknown option."""
    for name in options:
        if name in REPLACEMENTS:
            raise TypeError(f"`{name}` is no option of a task, but one of Celery; {REPLACEMENTS[name]}")
        if name not in TaskOptions.__annotations__:
            known = ", ".join(TaskOptions.__annotations__)
            raise TypeError(f"`{name}` is no option of a task; those are {known}. Arguments go into kwargs={{…}}")


def resolve(declared: TaskOptions, given: TaskOptions) -> TaskOptions:
    """The options of a call: the declared ones, unless the call gives others. Every way to send a task uses this."""
    check(given)
    options: dict[str, Any] = {**declared, **given}
    # Both name the time of the first attempt.
    for name, other in (("countdown", "eta"), ("eta", "countdown")):
        if given.get(name) is not None and other not in given:
            options.pop(other, None)
    return cast(TaskOptions, options)


def new_task(name: str, args: Sequence[Any], kwargs: Mapping[str, Any], options: TaskOptions) -> dict[str, Any]:
    """The body of `POST /v1/tasks`."""
    payload: dict[str, Any] = {"task": name, "args": list(args)}
    if kwargs:
        payload["kwargs"] = kwargs
    task: dict[str, Any] = {"queue": options.get("queue", "default"), "payload": payload}
    if (countdown := options.get("countdown")) is not None:
        task["delay"] = span_text(time_left(countdown))
    if (eta := options.get("eta")) is not None:
        task["run_at"] = time_text(eta)
    if (expires := options.get("expires")) is not None:
        task["deadline"] = time_text(expires) if isinstance(expires, datetime) else span_text(time_left(expires))
    if priority := options.get("priority"):
        task["priority"] = priority
    if unique_key := options.get("unique_key"):
        task["unique_key"] = field_key(unique_key)
    if (key := options.get("key")) not in (None, ""):
        task["key"] = field_key(key)
    retry: dict[str, Any] = {}
    if (retries := options.get("retries")) is not None:
        retry["attempts_max"] = retries + 1
    if (backoff_min := options.get("backoff_min")) is not None:
        retry["backoff_min"] = span_text(backoff_min)
    if (backoff_max := options.get("backoff_max")) is not None:
        retry["backoff_max"] = span_text(backoff_max)
    if retry:
        task["retry"] = retry
    return task

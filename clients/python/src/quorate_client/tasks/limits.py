"""The cluster's rules for a task, for errors that must come before the request: in a decorator or a transaction."""

from __future__ import annotations

import contextlib
import json
import re
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

from ..errors import InvalidRequestError
from ..transport.http import encode
from ..values.spans import seconds

PAYLOAD_BYTES_MAX = 64 * 1024
DURATION_MAX = 366 * 86400.0
RETRIES_MAX = 999_999
RATE_MIN = 0.000_001
RATE_MAX = 1_000_000

_QUEUE = re.compile(r"[A-Za-z0-9_.-]{1,64}")


@contextlib.contextmanager
def naming(name: str) -> Iterator[None]:
    """Adds the name of a task to the errors of its declaration."""
    try:
        yield
    except (TypeError, ValueError, AttributeError) as error:
        raise (ValueError if isinstance(error, ValueError) else TypeError)(f"the task `{name}`: {error}") from None


def check_rate(per_second: float) -> None:
    if not RATE_MIN <= per_second <= RATE_MAX:
        raise ValueError(f"`rate` must be from {RATE_MIN:f} to {RATE_MAX} per second, not {per_second:.2g}")


def check_fields(task: dict[str, Any]) -> None:
    """Raises `ValueError` if the cluster would refuse this body of `POST /v1/tasks`."""
    for _, why in _wrong_fields(task):
        raise ValueError(why)


def check_request(content: bytes, *, has_codec: bool) -> None:
    """Raises the error with which the cluster would answer an encoded task. A codec changes the size later."""
    task = json.loads(content)
    name = task["payload"]["task"]
    may_be_too_large = not has_codec and len(content) > PAYLOAD_BYTES_MAX
    if may_be_too_large and (size := len(encode(task["payload"]))) > PAYLOAD_BYTES_MAX:
        why = f"its arguments take {size} bytes; the limit is {PAYLOAD_BYTES_MAX}"
        raise _refusal(413, "payload-too-large", name, "payload", why)
    for field, why in _wrong_fields(task):
        raise _refusal(422, "validation-failed", name, field, why)


def _refusal(status: int, code: str, name: str, field: str, why: str) -> InvalidRequestError:
    errors = [{"field": field, "detail": why}]
    return InvalidRequestError(status, {"code": code, "detail": f"the task `{name}`: {why}", "errors": errors})


def _wrong_fields(task: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yields the name of each field in the API, and a reason with the name of its option."""
    queue, priority = task["queue"], task.get("priority", 0)
    if not isinstance(queue, str) or not _QUEUE.fullmatch(queue):
        yield "queue", f"`queue` must have 1 to 64 letters, digits, `_`, `-` or `.`, not {queue!r}"
    if type(_as_json(priority)) is not int or not 0 <= priority <= 9:
        yield "priority", f"`priority` must be a whole number from 0 to 9, not {priority!r}"
    yield from _wrong_times(task)
    yield from _wrong_retry(task.get("retry", {}))


def _wrong_times(task: dict[str, Any]) -> Iterator[tuple[str, str]]:
    now, delay = time.time(), seconds(task.get("delay", 0))
    if "delay" in task and "run_at" in task:
        yield "run_at", "`eta` cannot be combined with `countdown`"
    if delay > DURATION_MAX:
        yield "delay", "`countdown` must be at most 366 days"
    start = _time(task["run_at"], now) if "run_at" in task else now + delay if delay else 0.0
    if "deadline" in task and _time(task["deadline"], now) <= start:
        yield "deadline", "`expires` leaves no time for an attempt"


def _wrong_retry(retry: dict[str, Any]) -> Iterator[tuple[str, str]]:
    attempts = retry.get("attempts_max", 1)
    if type(attempts) is not int or not 1 <= attempts <= RETRIES_MAX + 1:
        yield "retry.attempts_max", f"`retries` must be a whole number from 0 to {RETRIES_MAX}, not {attempts - 1!r}"
    pauses = {name: seconds(retry[name]) for name in ("backoff_min", "backoff_max") if name in retry}
    for name, pause in pauses.items():
        if not 0 < pause <= DURATION_MAX:
            yield f"retry.{name}", f"`{name}` must be from 1 ms to 366 days"
    if pauses.get("backoff_min", 0.0) > pauses.get("backoff_max", float("inf")):
        yield "retry.backoff_max", "`backoff_max` must be at least `backoff_min`"


def _as_json(value: object) -> Any:
    """An `IntEnum` becomes a number, and `True` does not."""
    return json.loads(encode(value))


def _time(text: str, now: float) -> float:
    """Reads a time, or a duration from now."""
    return datetime.fromisoformat(text[:-1] + "+00:00").timestamp() if text.endswith("Z") else now + seconds(text)

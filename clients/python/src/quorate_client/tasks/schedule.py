"""Schedules that a program declares."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from ..values.spans import span_text
from .task import Signature


@dataclass(frozen=True)
class Schedule:
    body: dict[str, Any]
    """As `PUT /v1/schedules/{name}` reads it."""

    @classmethod
    def of(
        cls, times: str | timedelta, signature: Signature[Any], *, timezone: str | None, missed: str | None
    ) -> Schedule:
        """`times` is a duration between two tasks, or a cron expression."""
        options = signature.options
        for name in ("countdown", "eta", "idempotency_key"):
            if options.get(name) is not None:
                raise TypeError(f"the task of a schedule cannot have `{name}`")
        signature.encode()  # raises an error now, and not when a worker starts
        body: dict[str, Any] = {"task": signature.body()}
        if isinstance(times, str) and (len(times.split()) >= 5 or times.startswith("@")):
            body["cron"] = times
            body["timezone"] = timezone
        elif timezone is not None:
            raise TypeError("only a cron expression has a time zone")
        else:
            body["every"] = span_text(times)
        body["missed"] = missed
        return cls({name: value for name, value in body.items() if value is not None})

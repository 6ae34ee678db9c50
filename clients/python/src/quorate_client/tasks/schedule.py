"""Schedules that a program declares."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from ..values.spans import seconds, span_text
from . import cron, limits
from .task import HOOKS, Signature, Task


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
        body["task"]["payload"] |= signature.marks()
        limits.check_fields(body["task"])
        if isinstance(options.get("expires"), datetime):
            raise ValueError("`expires` of a schedule must be a duration: it counts from each of its times")
        if missed not in (None, "skip", "once", "all"):
            raise ValueError(f'`missed` is "skip", "once" or "all", not {missed!r}')
        if isinstance(times, str) and (len(times.split()) >= 5 or times.startswith("@")):
            cron.check_expression(times)
            if timezone is not None:
                cron.check_timezone(timezone)
            body["cron"] = times
            body["timezone"] = timezone
        elif timezone is not None:
            raise TypeError("only a cron expression has a time zone")
        elif not 1 <= seconds(times) <= limits.DURATION_MAX:
            raise ValueError(f"the interval of a schedule must be from 1 s to 366 days, not {times}")
        else:
            body["every"] = span_text(times)
        body["missed"] = missed
        return cls({name: value for name, value in body.items() if value is not None})

    def with_hooks(self, functions: Mapping[str, Task[..., Any, Any]]) -> dict[str, Any]:
        """The body with the hooks of its task, which a program declares after the schedule."""
        task = self.body["task"]
        function = functions.get(task["payload"]["task"])
        if function is None or not function.hook_names:
            return self.body
        return self.body | {"task": task | {"payload": task["payload"] | {HOOKS: function.hook_names}}}

"""Schedules that a program declares."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from ..current import framework
from ..values.spans import seconds, span_text
from . import cron, limits
from .hooked import HOOKS
from .origin import running_module
from .task import Signature, Task


@dataclass(frozen=True)
class Schedule:
    body: dict[str, Any]
    """As `PUT /v1/schedules/{name}` reads it."""
    module: str = field(default_factory=lambda: running_module()[0], compare=False)
    """The module whose import has declared it."""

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
        # The default of a node of 0.1.5 is `skip`.
        body["missed"] = missed or "once"
        return cls({name: value for name, value in body.items() if value is not None})

    @property
    def task_name(self) -> str:
        return str(self.body["task"]["payload"]["task"])

    @property
    def queue(self) -> str:
        return str(self.body["task"]["queue"])

    def check_timezone(self, name: str) -> None:
        """Raises `ValueError` if a cron expression could mean UTC or the time zone of the project."""
        if "cron" in self.body and "timezone" not in self.body and (local := framework.current.local_timezone()):
            advice = f'pass timezone="{local}" or timezone="UTC"'
            raise ValueError(f"the schedule `{name}` needs a time zone, because TIME_ZONE is {local}; {advice}")

    def check_shares_name(self, other: Schedule, name: str) -> None:
        """Raises `ValueError` unless both run the same task."""
        if other.task_name != self.task_name:
            tasks = f"`{other.task_name}` and `{self.task_name}`"
            raise ValueError(f"both {tasks} have the schedule `{name}`; give one of the schedules another name=")

    def with_hooks(self, functions: Mapping[str, Task[..., Any, Any]]) -> dict[str, Any]:
        """The body with the hooks of its task, which a program declares after the schedule."""
        task = self.body["task"]
        function = functions.get(self.task_name)
        if function is None or not function.hook_names:
            return self.body
        return self.body | {"task": task | {"payload": task["payload"] | {HOOKS: function.hook_names}}}

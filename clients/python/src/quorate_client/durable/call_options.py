"""The options of one step, child or wait."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from ..values.spans import Span


@dataclass(frozen=True)
class Options:
    """Those of `ctx.options(…)`. `None` leaves the choice to the function's `@app.task`, or else to the defaults."""

    name: str | None = None
    retries: int | None = None
    retry_for: tuple[type[Exception], ...] | None = None
    backoff_min: Span | None = None
    backoff_max: Span | None = None
    timeout: Span | None = None

    def of_task(self) -> dict[str, Any]:
        """The options that a task has, too."""
        options = {"retries": self.retries, "backoff_min": self.backoff_min, "backoff_max": self.backoff_max}
        return {name: value for name, value in options.items() if value is not None}


NO_OPTIONS = Options()

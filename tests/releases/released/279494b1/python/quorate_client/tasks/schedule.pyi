from . import cron as cron, limits as limits
from ..values.spans import seconds as seconds, span_text as span_text
from .task import HOOKS as HOOKS, Signature as Signature, Task as Task
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

@dataclass(frozen=True)
class Schedule:
    body: dict[str, Any]
    @classmethod
    def of(cls, times: str | timedelta, signature: Signature[Any], *, timezone: str | None, missed: str | None) -> Schedule: ...
    def with_hooks(self, functions: Mapping[str, Task[..., Any, Any]]) -> dict[str, Any]: ...

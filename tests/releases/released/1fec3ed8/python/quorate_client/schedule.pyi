from .spans import span_text as span_text
from .task import Signature as Signature
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

@dataclass(frozen=True)
class Schedule:
    body: dict[str, Any]
    @classmethod
    def of(cls, times: str | timedelta, signature: Signature[Any], *, timezone: str | None, missed: str | None) -> Schedule: ...

from ..values.keys import field_key as field_key
from ..values.spans import Span as Span, span_text as span_text, time_left as time_left, time_text as time_text
from .celery import REPLACEMENTS as REPLACEMENTS
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any
from typing_extensions import TypedDict

class TaskOptions(TypedDict, total=False):
    queue: str
    countdown: Span | None
    eta: datetime | None
    expires: Span | datetime | None
    priority: int
    unique_key: str | None
    key: str | int | None
    retries: int | None
    backoff_min: Span | None
    backoff_max: Span | None
    idempotency_key: str | None
    on_commit: bool

def check(options: Mapping[str, Any]) -> None: ...
def resolve(declared: TaskOptions, given: TaskOptions) -> TaskOptions: ...
def new_task(name: str, args: Sequence[Any], kwargs: Mapping[str, Any], options: TaskOptions) -> dict[str, Any]: ...

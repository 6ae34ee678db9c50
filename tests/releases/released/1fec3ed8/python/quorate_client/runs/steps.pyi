from ..app import Quorate as Quorate
from ..parameters import innermost as innermost
from ..spans import Span as Span, seconds as seconds
from ..task import Task as Task
from .values import as_data as as_data, digest as digest
from _typeshed import Incomplete
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

RETRIES: int
BACKOFF_MIN: float
BACKOFF_MAX: float

@dataclass(frozen=True)
class RunningStep:
    idempotency_key: str
    attempt: int
    name: str
    run_id: str

running_step: ContextVar[RunningStep]

def current_step() -> RunningStep: ...

@dataclass(frozen=True)
class Options:
    name: str | None = ...
    retries: int | None = ...
    retry_for: tuple[type[Exception], ...] | None = ...
    backoff_min: Span | None = ...
    backoff_max: Span | None = ...
    timeout: Span | None = ...
    def of_task(self) -> dict[str, Any]: ...

NO_OPTIONS: Incomplete

class Step:
    task: Incomplete
    is_compensation: bool
    def __init__(self, app: Quorate, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any], options: Options) -> None: ...
    def pause_after(self, attempt: int) -> float | None: ...

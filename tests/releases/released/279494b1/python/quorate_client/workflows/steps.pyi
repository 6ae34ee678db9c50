from ..durable.call_options import Options as Options
from ..durable.errors import StepFailedError as StepFailedError, error_text as error_text
from ..durable.hashes import ArgumentsHash as ArgumentsHash
from ..durable.types import Entry as Entry
from ..durable.values import as_data as as_data, digest as digest
from ..tasks.task import Task as Task, TaskApp as TaskApp
from ..types import Json as Json
from ..values.parameters import Parameters as Parameters, innermost as innermost
from ..values.spans import seconds as seconds
from .journal import MismatchError as MismatchError
from _typeshed import Incomplete
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

RETRIES: int
BACKOFF_MIN: float
BACKOFF_MAX: float
AS_IS: str

@dataclass(frozen=True)
class RunningStep:
    idempotency_key: str
    attempt: int
    name: str
    run_id: str
    def emit(self, value: Json) -> None: ...

running_step: ContextVar[RunningStep]

def current_step() -> RunningStep: ...

class Step:
    task: Incomplete
    chosen_name: Incomplete
    is_compensation: bool
    is_internal: bool
    starts_once: Incomplete
    context: Incomplete
    def __init__(self, app: TaskApp, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any], options: Options) -> None: ...
    def result(self, entry: Entry) -> Any: ...
    def recordable(self, result: Any) -> Any: ...
    def pause_after(self, attempt: int) -> float | None: ...

def recorded_result(name: str, entry: Entry, parameters: Parameters) -> Any: ...

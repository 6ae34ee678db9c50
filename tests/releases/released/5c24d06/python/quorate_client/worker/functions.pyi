from ..errors import Retry as Retry
from ..http import encode as encode
from ..running import RunningTask as RunningTask, running as running
from ..task import Task as Task
from .leased import Leased as Leased
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine as Coroutine
from concurrent import futures
from dataclasses import dataclass
from typing import Any

RESULT_BYTES_MAX: Incomplete
FRAMES_MAX: int
INTERNAL: Incomplete

@dataclass(frozen=True)
class Succeeded:
    result: bytes

@dataclass(frozen=True)
class Failed:
    error: str
    retry: bool = ...
    after: float | None = ...

async def run(functions: dict[str, Task[..., Any, Any]], leased: Leased, threads: futures.Executor) -> Succeeded | Failed: ...
async def call(function: Callable[[], Any], task: Task[..., Any, Any], threads: futures.Executor) -> Any: ...
def guarded(function: Callable[[], Any]) -> Any: ...
async def guarded_async(function: Callable[[], Coroutine[Any, Any, Any]]) -> Any: ...
def checked(name: str, result: Any) -> Succeeded | Failed: ...
def describe(error: BaseException) -> str: ...

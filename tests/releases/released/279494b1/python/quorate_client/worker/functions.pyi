from ..current import framework as framework, tracing as tracing
from ..current.hooks import Hooks as Hooks
from ..current.running import RunningTask as RunningTask, running as running
from ..durable.errors import Fail as Fail, NOT_STORED as NOT_STORED
from ..errors import NotFoundError as NotFoundError, QuorateError as QuorateError, Retry as Retry
from ..tasks.names import find as find
from ..tasks.task import EndHook as EndHook, Task as Task
from ..transport.http import decode as decode, encode as encode
from ..values.envelopes import CodecError as CodecError, ValueCodec as ValueCodec, opened_call as opened_call, sealed as sealed
from .codec_retries import RetryingCodec as RetryingCodec
from .hook_arguments import hook_arguments as hook_arguments
from .leased import Leased as Leased
from .threads import in_thread as in_thread
from .tracebacks import members as members
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine as Coroutine
from concurrent import futures
from contextlib import AbstractContextManager as AbstractContextManager
from dataclasses import dataclass
from typing import Any

RESULT_BYTES_MAX: Incomplete

@dataclass(frozen=True)
class Succeeded:
    result: bytes

@dataclass(frozen=True)
class Failed:
    error: str
    retry: bool = ...
    after: float | None = ...

@dataclass(frozen=True)
class HandedBack:
    reason: str
Outcome = Succeeded | Failed | HandedBack

async def run(functions: dict[str, Task[..., Any, Any]], leased: Leased, threads: futures.Executor, around_call: Callable[[], AbstractContextManager[None]] = ...) -> Succeeded | Failed: ...
def is_retried(error: BaseException, kinds: tuple[type[Exception], ...]) -> bool: ...
async def call(function: Callable[[], Any], task: Task[..., Any, Any], threads: futures.Executor) -> Any: ...
def needs_loop(task: Task[..., Any, Any]) -> bool: ...
def too_long(task: Task[..., Any, Any]) -> str: ...
def guarded(function: Callable[[], Any]) -> Any: ...
async def guarded_async(function: Callable[[], Coroutine[Any, Any, Any]]) -> Any: ...
def checked(name: str, result: Any, dump: Callable[[Any], Any] = ..., bytes_max: float = ...) -> Succeeded | Failed: ...

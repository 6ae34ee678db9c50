from ..current import framework as framework, tracing as tracing
from ..current.hooks import Hook as Hook, Hooks as Hooks
from ..transport.http import encode as encode
from ..values.codecs import plain as plain
from ..values.models import Use as Use
from ..values.parameters import Parameters as Parameters
from .celery import celery_arguments as celery_arguments
from .limits import check_request as check_request
from .names import find as find
from .options import TaskOptions as TaskOptions, check as check, new_task as new_task, resolve as resolve
from .result import AsyncResult as AsyncResult, ResultApp as ResultApp
from _typeshed import Incomplete
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, Generic, ParamSpec, Protocol, TypeVar
from typing_extensions import Unpack

P = ParamSpec('P')
R = TypeVar('R')
C = TypeVar('C')
F = TypeVar('F', bound=Callable[..., Any])
HOOKS: str
HOOKS_MAX: int
OWN_RETRIES: str

class TaskApp(ResultApp, Hashable, Protocol):
    hooks: Hooks
    def enqueue(self, signature: Signature[R]) -> AsyncResult[R]: ...

class Signature(Generic[R]):
    app: Any
    name: Incomplete
    args: Incomplete
    kwargs: Incomplete
    options: Incomplete
    parameters: Incomplete
    def __init__(self, app: TaskApp, name: str, args: Sequence[Any], kwargs: Mapping[str, Any], options: TaskOptions, parameters: Parameters | None = None) -> None: ...
    @property
    def queue(self) -> str: ...
    def body(self) -> dict[str, Any]: ...
    def encode(self, *, traced: bool = False) -> bytes: ...
    def request(self, *, traced: bool) -> bytes: ...
    def with_use(self, use: Use) -> Signature[R]: ...
    def delay(self) -> AsyncResult[R]: ...

def encode_all(signatures: Iterable[Signature[Any]], *, traced: bool = False) -> list[bytes]: ...
def send_or_defer(send: Callable[[], None], tasks: Sequence[bytes], *, on_commit: bool, has_codec: bool) -> None: ...

class Task(Generic[P, C, R]):
    is_async: Incomplete
    app: Any
    function: Incomplete
    name: Incomplete
    options: Incomplete
    retry_for: Incomplete
    timeout: Incomplete
    isolated: Incomplete
    rate: float | None
    parameters: Incomplete
    hook_names: dict[str, list[str]]
    def __init__(self, app: TaskApp, function: Callable[P, C], name: str, options: TaskOptions, *, retry_for: tuple[type[Exception], ...] = ..., timeout: float | None = None, isolated: bool | None = None) -> None: ...
    @property
    def queue(self) -> str: ...
    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C: ...
    def s(self, *args: P.args, **kwargs: P.kwargs) -> Signature[R]: ...
    def delay(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]: ...
    def delay_on_commit(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]: ...
    def with_options(self, **options: Unpack[TaskOptions]) -> Task[P, C, R]: ...
    def on_failure(self, hook: F) -> F: ...
    def on_success(self, hook: F) -> F: ...
    def apply_async(self, *positional: Any, args: Sequence[Any] | None = None, kwargs: Mapping[str, Any] | None = None, **options: Unpack[TaskOptions]) -> AsyncResult[R]: ...

class EndHook(Task[P, Any, None]):
    of: Incomplete
    status: Incomplete
    takes: Incomplete
    def __init__(self, of: Task[..., Any, Any], function: Callable[..., Any], name: str, status: str) -> None: ...

def arguments(positional: tuple[Any, ...], args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None) -> tuple[Sequence[Any], Mapping[str, Any]]: ...

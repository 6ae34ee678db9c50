from . import framework as framework, tracing as tracing
from .app import Quorate as Quorate
from .codecs import plain as plain
from .http import encode as encode
from .options import TaskOptions as TaskOptions, check as check, new_task as new_task
from .parameters import Parameters as Parameters
from .result import AsyncResult as AsyncResult
from _typeshed import Incomplete
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, ParamSpec, TypeVar
from typing_extensions import Unpack

P = ParamSpec('P')
R = TypeVar('R')
C = TypeVar('C')

class Signature(Generic[R]):
    app: Incomplete
    name: Incomplete
    args: Incomplete
    kwargs: Incomplete
    options: Incomplete
    parameters: Incomplete
    def __init__(self, app: Quorate, name: str, args: Sequence[Any], kwargs: Mapping[str, Any], options: TaskOptions, parameters: Parameters | None = None) -> None: ...
    @property
    def queue(self) -> str: ...
    def body(self) -> dict[str, Any]: ...
    def encode(self, *, traced: bool = False) -> bytes: ...
    def delay(self) -> AsyncResult[R]: ...

def encode_all(signatures: Iterable[Signature[Any]], *, traced: bool = False) -> list[bytes]: ...

class Task(Generic[P, C, R]):
    is_async: Incomplete
    app: Incomplete
    function: Incomplete
    name: Incomplete
    options: Incomplete
    retry_for: Incomplete
    timeout: Incomplete
    isolated: Incomplete
    parameters: Incomplete
    def __init__(self, app: Quorate, function: Callable[P, C], name: str, options: TaskOptions, *, retry_for: tuple[type[Exception], ...] = ..., timeout: float | None = None, isolated: bool | None = None) -> None: ...
    @property
    def queue(self) -> str: ...
    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C: ...
    def s(self, *args: P.args, **kwargs: P.kwargs) -> Signature[R]: ...
    def delay(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]: ...
    def delay_on_commit(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]: ...
    def with_options(self, **options: Unpack[TaskOptions]) -> Task[P, C, R]: ...
    def apply_async(self, *positional: Any, args: Sequence[Any] | None = None, kwargs: Mapping[str, Any] | None = None, **options: Unpack[TaskOptions]) -> AsyncResult[R]: ...

def arguments(positional: tuple[Any, ...], args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None) -> tuple[Sequence[Any], Mapping[str, Any]]: ...

from .. import tracing as tracing
from ..app import Quorate as Quorate
from ..codecs import plain as plain
from ..http import Caller as Caller, conditions as conditions, encode as encode, fresh_key as fresh_key
from ..parameters import Arguments as Arguments
from ..spans import Span as Span, span_text as span_text, time_left as time_left
from .context import Workflow as Workflow
from .handle import Handle as Handle
from .kinds import Kind as Kind, after_commit as after_commit, path_of as path_of
from .values import bound_parameters as bound_parameters, dump_call as dump_call
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, overload
from typing_extensions import TypeVarTuple, TypedDict, Unpack

P = ParamSpec('P')
R = TypeVar('R')
A = TypeVar('A')
B = TypeVar('B')
T = TypeVar('T')
T_co = TypeVar('T_co', covariant=True)
Ts = TypeVarTuple('Ts')

class StartOptions(TypedDict, total=False):
    key: str | None
    delay: Span | None
    deadline: Span | None
    priority: int
    signal: tuple[str, Any] | None

class _Takes(Protocol[Unpack[Ts], T_co]):
    @property
    def function(self) -> Callable[[Workflow, Unpack[Ts]], Coroutine[Any, Any, T_co]]: ...

class WorkflowDecorator(Protocol):
    def __call__(self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /) -> WorkflowDef[P, R]: ...

class WorkflowDef(Kind, Generic[P, R]):
    function: Incomplete
    parameters: Incomplete
    options: StartOptions
    def __init__(self, app: Quorate, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], name: str, *, version: int, deadline: Span | None, lanes: int) -> None: ...
    @overload
    def start(self, *args: P.args, **kwargs: P.kwargs) -> _Started[R]: ...
    @overload
    def start(self, *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self, a: A, /, *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self, a: A, b: B, /, *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self, *args: Unpack[Ts], key: str | None, **kwargs: Any) -> _Started[T]: ...
    def handle(self, key: str) -> Handle[R]: ...
    def with_options(self, **options: Unpack[StartOptions]) -> WorkflowDef[P, R]: ...
    def settings(self) -> dict[str, Any]: ...
    def dump_input(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]: ...
    def load_input(self, data: Any) -> Arguments: ...

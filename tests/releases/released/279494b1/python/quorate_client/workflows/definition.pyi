from . import starts as starts
from ..current import tracing as tracing
from ..durable.call_options import NO_OPTIONS as NO_OPTIONS
from ..durable.kinds import KindApp as KindApp, after_commit as after_commit, at_once as at_once
from ..durable.startable import StartOptions as StartOptions, Startable as Startable
from ..durable.targets import op_for as op_for
from ..durable.turns import send_with_turn as send_with_turn
from ..durable.values import LARGE_BYTES_MAX as LARGE_BYTES_MAX, bound_parameters as bound_parameters, check_size as check_size, limit_of as limit_of
from ..tasks.repeats import in_any_form as in_any_form
from ..transport.http import Caller as Caller, conditions as conditions, encode as encode, fresh_key as fresh_key
from ..values.codecs import plain as plain
from ..values.spans import Span as Span, span_text as span_text
from .context import Workflow as Workflow
from .handle import Handle as Handle
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, overload
from typing_extensions import TypeVarTuple, Unpack

P = ParamSpec('P')
R = TypeVar('R')
A = TypeVar('A')
B = TypeVar('B')
T = TypeVar('T')
T_co = TypeVar('T_co', covariant=True)
Ts = TypeVarTuple('Ts')

class _Takes(Protocol[Unpack[Ts], T_co]):
    @property
    def function(self) -> Callable[[Workflow, Unpack[Ts]], Coroutine[Any, Any, T_co]]: ...

class WorkflowDecorator(Protocol):
    def __call__(self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /) -> WorkflowDef[P, R]: ...

class WorkflowDef(Startable[P, R], Generic[P, R]):
    function: Incomplete
    parameters: Incomplete
    options: StartOptions
    def __init__(self, app: KindApp, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], name: str, *, version: int, deadline: Span | None, lanes: int) -> None: ...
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

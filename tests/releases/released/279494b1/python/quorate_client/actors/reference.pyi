from ..current import tracing as tracing
from ..durable.call_options import NO_OPTIONS as NO_OPTIONS
from ..durable.kinds import after_commit as after_commit, at_once as at_once, either as either, path_of as path_of
from ..durable.receivers import ActorMethod as ActorMethod, Method as Method
from ..durable.replies import reply_to as reply_to
from ..durable.targets import op_for as op_for
from ..durable.turns import send_with_turn as send_with_turn
from ..durable.types import ActorInfo as ActorInfo
from ..durable.values import time_of as time_of
from ..tasks.repeats import in_any_form as in_any_form
from ..transport.client import Client as Client
from ..transport.http import Caller as Caller, conditions as conditions, decode as decode, encode as encode, prefer as prefer
from ..values.envelopes import opened as opened, sealed_call as sealed_call
from ..values.models import Use as Use
from .actor_class import ActorDef as ActorDef
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, NamedTuple, ParamSpec, Protocol, TypeVar, overload

P = ParamSpec('P')
R = TypeVar('R')
S = TypeVar('S')
A_co = TypeVar('A_co', covariant=True)

class _HasState(Protocol[S]):
    state: S

class _Content(NamedTuple):
    body: bytes
    body_of: Callable[[Use], bytes]

class ActorRef(Generic[A_co]):
    kind: Incomplete
    key: Incomplete
    def __init__(self, definition: ActorDef, key: str, *, timeout: float | None = None, idempotency_key: str | None = None) -> None: ...
    def with_options(self, *, timeout: float | None = None, idempotency_key: str | None = None) -> ActorRef[A_co]: ...
    @overload
    def call(self, method: Callable[Concatenate[A_co, P], Coroutine[Any, Any, R]], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    @overload
    def call(self, method: Callable[Concatenate[A_co, P], R], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]: ...
    def send(self, method: Callable[Concatenate[A_co, P], Any], /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, None]: ...
    def method(self, method: Callable[Concatenate[A_co, P], Any]) -> ActorMethod[P]: ...
    def state(self) -> Coroutine[Any, Any, S]: ...
    def info(self) -> Coroutine[Any, Any, ActorInfo]: ...
    def resume(self, skip: bool = False) -> Coroutine[Any, Any, None]: ...
    def delete(self) -> Coroutine[Any, Any, None]: ...

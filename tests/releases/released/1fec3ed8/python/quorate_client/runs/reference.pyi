from .. import tracing as tracing
from ..errors import InvalidRequestError as InvalidRequestError
from ..http import Caller as Caller, conditions as conditions, encode as encode, prefer as prefer
from ..result import pause as pause, waiting_for as waiting_for
from .actor import Actor as Actor
from .actor_class import ActorDef as ActorDef, Method as Method
from .errors import ActorRejectedError as ActorRejectedError
from .journal import time_of as time_of
from .kinds import after_commit as after_commit, either as either, path_of as path_of
from .types import ActorInfo as ActorInfo
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, overload

P = ParamSpec('P')
R = TypeVar('R')
S = TypeVar('S')
A_co = TypeVar('A_co', covariant=True)

@dataclass(frozen=True)
class ActorMethod(Generic[P]):
    kind: str
    key: str
    method: Method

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

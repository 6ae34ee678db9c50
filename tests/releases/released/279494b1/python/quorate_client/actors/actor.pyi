from ..durable import targets as targets
from ..durable.call_options import NO_OPTIONS as NO_OPTIONS
from ..durable.receivers import ActorMethod as ActorMethod, Inbox as Inbox
from ..durable.startable import Startable as Startable
from ..tasks.task import Task as Task
from ..types import Json as Json
from ..values.spans import Span as Span, time_left as time_left, time_text as time_text
from .actor_class import ActorDef as ActorDef
from .reference import ActorRef as ActorRef
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, ParamSpec, TypeVar, overload
from typing_extensions import Self, TypeVarTuple, Unpack

P = ParamSpec('P')
S = TypeVar('S')
Ts = TypeVarTuple('Ts')

@dataclass
class Effects:
    ops: list[dict[str, Any]] = field(default_factory=list)
    deletes: bool = ...

class Actor(Generic[S]):
    key: str
    state: S
    now: datetime
    message_id: str
    @classmethod
    def ref(cls, key: str, *, timeout: float | None = None) -> ActorRef[Self]: ...
    def initial(self) -> S: ...
    def upgrade(self, state: Any, version: int) -> S: ...
    @overload
    def send(self, target: Task[P, Any, Any] | Startable[P, Any] | ActorMethod[P], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def send(self, target: Inbox, data: Json = None, /) -> None: ...
    @overload
    def send(self, target: Task[..., Any, Any] | Startable[..., Any], /, *args: Any, notify: Callable[..., Any] | None, **kwargs: Any) -> None: ...
    def schedule(self, name: str, when: Span | datetime, method: Callable[[Unpack[Ts]], Any], *args: Unpack[Ts]) -> None: ...
    def unschedule(self, name: str) -> None: ...
    def delete(self) -> None: ...

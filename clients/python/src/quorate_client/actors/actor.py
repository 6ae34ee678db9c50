"""`Actor`: the base of classes whose state is durable, and whose methods take one message at a time."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, ClassVar, Generic, ParamSpec, TypeVar, cast, overload

from typing_extensions import Self, TypeVarTuple, Unpack

from ..durable import targets
from ..durable.call_options import NO_OPTIONS
from ..durable.receivers import ActorMethod, Inbox
from ..durable.startable import Startable
from ..tasks.task import Task
from ..types import Json
from ..values.spans import Span, time_left, time_text
from .actor_class import ActorDef
from .reference import ActorRef

P = ParamSpec("P")
S = TypeVar("S")
Ts = TypeVarTuple("Ts")


@dataclass
class Effects:
    """Everything that one message does besides changing the state."""

    ops: list[dict[str, Any]] = field(default_factory=list)
    deletes: bool = False


class Actor(Generic[S]):
    """Each message gets a new instance, so only `state` lasts. Methods whose names begin with `_` take no messages.

    A method may run more than once, but takes effect once: its state, reply, sends and timers are one commit.
    """

    key: str
    state: S
    """JSON, or what `S` says, of at most 128 KiB."""
    now: datetime
    """The cluster's time at the start of the turn."""
    message_id: str
    """The same each time that this message runs. Use it as an idempotency key towards other systems."""

    _definition: ClassVar[ActorDef]

    @cached_property
    def _effects(self) -> Effects:
        return Effects()

    @classmethod
    def ref(cls, key: str, *, timeout: float | None = None) -> ActorRef[Self]:
        """The actor with this key. Sends no request. `timeout` limits `call`; by default it is that of the app."""
        if "_definition" not in vars(cls):
            raise TypeError(f"`{cls.__name__}` lacks the decorator @app.actor")
        return ActorRef(cls._definition, key, timeout=timeout)

    def initial(self) -> S:
        """The state before the first message, and after `delete`."""
        return cast(S, None)

    def upgrade(self, state: Any, version: int) -> Any:
        """Converts the JSON that an earlier `version` of the class has stored. By default it is read as it is.

        Return a value of the type `S`, or its JSON.
        """
        return self._definition.load(state, self.initial)

    @overload
    def send(
        self, target: Task[P, Any, Any] | Startable[P, Any] | ActorMethod[P], /, *args: P.args, **kwargs: P.kwargs
    ) -> None: ...
    @overload
    def send(self, target: Inbox, data: Json = None, /) -> None: ...
    @overload
    def send(
        self,
        target: Task[..., Any, Any] | Startable[..., Any],
        /,
        *args: Any,
        notify: Callable[..., Any] | None,
        **kwargs: Any,
    ) -> None: ...
    def send(self, target: Any, /, *args: Any, **kwargs: Any) -> None:
        """Starts a task or a workflow, or sends a message or a signal, with the commit of this turn.

        `notify` is a method of this actor. It gets the end of the task or workflow as a `ChildEnd`.
        """
        notify = kwargs.pop("notify", None)
        op = targets.op_for(target, args, kwargs, NO_OPTIONS, self._definition.app).op
        if op["op"] == "child":
            op |= {"detach": True} if notify is None else {"notify": self._definition.method(notify).name}
        elif notify is not None:
            raise TypeError("`notify` needs a task or a workflow; an actor answers with a message of its own")
        self._effects.ops.append(op)

    def schedule(
        self, name: str, when: Span | datetime, method: Callable[[Unpack[Ts]], Any], *args: Unpack[Ts]
    ) -> None:
        """Has a method of this actor called once, at a time or after a duration. It replaces a timer of this name."""
        at = when if isinstance(when, datetime) else self.now + timedelta(seconds=time_left(when))
        message = self._definition.method(method).message(args, {})
        self._effects.ops.append({"op": "timer", "name": name, "at": time_text(at), **message})

    def unschedule(self, name: str) -> None:
        """Removes a timer, if there is one of this name."""
        self._effects.ops.append({"op": "timer", "name": name, "at": None})

    def delete(self) -> None:
        """Erases the state and the timers at the end of this message. Waiting messages meet `initial()`."""
        self._effects.deletes = True

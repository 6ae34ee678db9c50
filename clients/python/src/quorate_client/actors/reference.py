"""`ActorRef`: one actor, seen from outside."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, overload

from ..current import tracing
from ..durable.call_options import NO_OPTIONS
from ..durable.kinds import after_commit, at_once, either, either_write, path_of
from ..durable.receivers import ActorMethod, Method
from ..durable.replies import reply_to
from ..durable.targets import op_for
from ..durable.turns import send_with_turn
from ..durable.types import ActorInfo
from ..durable.values import time_of
from ..transport.client import Client
from ..transport.http import Caller, conditions, decode, encode, fresh_key, prefer
from ..values.either import Either
from ..values.envelopes import opened, sealed_call
from .actor_class import ActorDef

P = ParamSpec("P")
R = TypeVar("R")
S = TypeVar("S")
A_co = TypeVar("A_co", covariant=True)


class _HasState(Protocol[S]):
    state: S


class ActorRef(Generic[A_co]):
    """In asynchronous code, await its methods. In code without an event loop they block."""

    def __init__(
        self, definition: ActorDef, key: str, *, timeout: float | None = None, idempotency_key: str | None = None
    ) -> None:
        self.kind = definition.lane_of(key)
        self.key = key
        self._definition = definition
        self._app: Client = definition.app
        self._timeout = self._app.caller.timeout if timeout is None else timeout
        self._idempotency_key = idempotency_key

    def with_options(self, *, timeout: float | None = None, idempotency_key: str | None = None) -> ActorRef[A_co]:
        """`timeout` limits the wait for a reply. Repeated calls with one `idempotency_key` are one message."""
        return ActorRef(
            self._definition,
            self.key,
            timeout=self._timeout if timeout is None else timeout,
            idempotency_key=idempotency_key or self._idempotency_key,
        )

    @overload
    def call(
        self, method: Callable[Concatenate[A_co, P], Coroutine[Any, Any, R]], /, *args: P.args, **kwargs: P.kwargs
    ) -> Either[R]: ...
    @overload
    def call(self, method: Callable[Concatenate[A_co, P], R], /, *args: P.args, **kwargs: P.kwargs) -> Either[R]: ...
    def call(self, method: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Either[Any]:
        """Sends a message and waits for its reply: `await Cart.ref("alice").call(Cart.add, "mug", 2)`.

        Raises `ActorRejectedError`, which is a `Reject`. After `TimeoutError` the message may still take effect.
        """
        known, content = self._message(method, args, kwargs)

        async def call(caller: Caller) -> Any:
            return known.parameters.load_result(await self._reply(caller, known, content))

        return either(self._app, call)

    def send(self, method: Callable[Concatenate[A_co, P], Any], /, *args: P.args, **kwargs: P.kwargs) -> Either[None]:
        """Sends a message. When it returns, the message is durable. An actor's method sends it with its commit."""
        if not self._idempotency_key and send_with_turn(
            self._app, lambda: [op_for(self.method(method), args, kwargs, NO_OPTIONS).op]
        ):
            return at_once(None)
        known, content = self._message(method, args, kwargs)
        return after_commit(
            self._app, lambda caller: self._post(caller, known, content, self._idempotency_key, wait=0), None
        )

    def method(self, method: Callable[Concatenate[A_co, P], Any]) -> ActorMethod[P]:
        """A target for a workflow or another actor: `ctx.send(Cart.ref(key).method(Cart.add), "mug", 1)`."""
        return ActorMethod(self.kind, self.key, self._definition.method(method))

    def state(self: ActorRef[_HasState[S]]) -> Either[S]:
        """The state after the last turn. Needs no worker. Raises `NotFoundError` if there is no such actor.

        Raises `TypeError` if a newer `version` has removed a field of this class, or has changed its type.
        """

        async def read(caller: Caller) -> Any:
            info = await caller.read(ActorInfo, self._path())
            state = await opened(caller.codec, info.get("state"))
            version, now = info.get("code_version"), time_of(info["updated_at"])
            return self._definition.instance(self.key, state, version, now=now, message_id="").state

        return either(self._app, read)

    def info(self) -> Either[ActorInfo]:
        """The status, the timers, the number of waiting messages, and the state as JSON."""
        return either(self._app, lambda caller: caller.read(ActorInfo, self._path()))

    def resume(self, skip: bool = False) -> Either[None]:
        """Lets a blocked actor go on. `skip` drops the message that has blocked it."""
        return self._change("POST", self._path("resume"), {"skip": skip})

    def delete(self) -> Either[None]:
        """Erases the state, the waiting messages and the timers."""
        return self._change("DELETE", self._path())

    def _path(self, *parts: str) -> str:
        return path_of("actors", self.kind, self.key, *parts)

    def _change(self, method: str, path: str, body: dict[str, Any] | None = None) -> Either[None]:
        async def write(caller: Caller) -> None:
            await caller.write(object, method, path, body)

        return either_write(self._app, write)

    def _message(
        self, method: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> tuple[Method, bytes]:
        known = self._definition.method(method)
        return known, encode(known.dump(args, kwargs))

    async def _post(self, caller: Caller, method: Method, content: bytes, key: str | None, *, wait: int) -> Any:
        path, headers = self._path("calls", method.name), conditions(key) | prefer(wait)
        headers |= tracing.current_context()
        if caller.codec is not None:
            content = encode(await sealed_call(caller.codec, decode(content)))
        return await caller.request("POST", path, content=content, headers=headers, wait=wait, queue=self.kind)

    async def _reply(self, caller: Caller, method: Method, content: bytes) -> Any:
        if self._definition.is_in_turn():
            raise RuntimeError("an actor cannot wait for an actor; use self.send(…), and have the answer sent back")
        late = f"{self.kind}/{self.key} has not answered `{method.name}`"
        key = self._idempotency_key or fresh_key()
        return await reply_to(
            caller,
            lambda wait: self._post(caller, method, content, key, wait=wait),
            key=key,
            kind=self.kind,
            path=self._path(),
            timeout=self._timeout,
            late=late,
        )

    def __repr__(self) -> str:
        return f"<ActorRef {self.kind}/{self.key}>"

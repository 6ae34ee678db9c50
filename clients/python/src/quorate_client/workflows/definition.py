"""`WorkflowDef`: a function that runs as a workflow, and how it is started."""

from __future__ import annotations

import functools
import inspect
import json
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, cast, overload

from typing_extensions import TypeVarTuple, Unpack

from ..current import tracing
from ..durable.call_options import NO_OPTIONS
from ..durable.kinds import KindApp, after_commit, at_once
from ..durable.startable import Startable, StartOptions
from ..durable.targets import op_for
from ..durable.turns import send_with_turn
from ..durable.values import LARGE_BYTES_MAX, bound_parameters, check_size, limit_of
from ..transport.http import Caller, conditions, encode, fresh_key
from ..values.codecs import plain
from ..values.either import Either
from ..values.spans import Span, span_text
from . import starts
from .context import Workflow
from .handle import Handle

P = ParamSpec("P")
R = TypeVar("R")
A = TypeVar("A")
B = TypeVar("B")
T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
Ts = TypeVarTuple("Ts")


class _Takes(Protocol[Unpack[Ts], T_co]):
    """A workflow that can be called with these positional arguments, and its result."""

    @property
    def function(self) -> Callable[[Workflow, Unpack[Ts]], Coroutine[Any, Any, T_co]]: ...


_Started = Either[Handle[T]]


class WorkflowDecorator(Protocol):
    def __call__(
        self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /
    ) -> WorkflowDef[P, R]: ...


class WorkflowDef(Startable[P, R], Generic[P, R]):
    """The result of `@app.workflow`."""

    def __init__(
        self,
        app: KindApp,
        function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]],
        name: str,
        *,
        version: int,
        deadline: Span | None,
        lanes: int,
    ) -> None:
        if not any(map(inspect.iscoroutinefunction, (function, inspect.unwrap(function)))):
            raise TypeError(f"the workflow `{name}` must be an `async def` function")
        functools.update_wrapper(cast(Any, self), function, updated=())
        super().__init__(app, name, module=function.__module__, version=version, lanes=lanes)
        self.function = function
        self.parameters = bound_parameters(function)
        self.options: StartOptions = {"deadline": None if deadline is None else span_text(deadline)}

    # A `ParamSpec` allows no further keyword such as `key`. The overloads for few arguments allow default values.
    @overload
    def start(self, *args: P.args, **kwargs: P.kwargs) -> _Started[R]: ...
    @overload
    def start(self: _Takes[T], *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self: _Takes[A, T], a: A, /, *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self: _Takes[A, B, T], a: A, b: B, /, *, key: str | None, **kwargs: Any) -> _Started[T]: ...
    @overload
    def start(self: _Takes[Unpack[Ts], T], *args: Unpack[Ts], key: str | None, **kwargs: Any) -> _Started[T]: ...
    def start(self, *args: Any, **kwargs: Any) -> Any:  # type: ignore[misc] # mypy cannot compare it with the types of `self`
        """Starts a run: `await fulfil.start("ord_1", key="ord_1")`. When it returns, the run is durable.

        Raises `ConflictError` if a run with this key has other arguments. Without an event loop it blocks.

        With `key=`, a type checker checks only positional arguments. `with_options(key=…)` lets it check them all.

        The pieces of a large input follow after the run is created. If the call is interrupted, repeat it with the same
        key, or the run fails after an hour. Such an input cannot be combined with `reuse`. In the commit of an actor's
        method, the input may have only 64 KiB.
        """
        key = kwargs.pop("key", self.options.get("key"))
        handle = self.handle(fresh_key() if key is None else key)
        # A second start with the same key finds the first one, so that needs no commit.
        is_repeatable = key is not None and not (self.options.get("signal") or self.options.get("reuse"))
        if not is_repeatable and send_with_turn(self.app, lambda: self._ops(handle, args, kwargs)):
            return at_once(handle)
        body = self.settings() | {"input": self.dump_input(args, kwargs)}
        headers = tracing.context_of_start(self.name)
        if signal := self.options.get("signal"):
            body["signal"] = {"name": signal[0], "data": json.loads(encode(plain(signal[1])))}
        if self.options.get("reuse"):
            body["reuse"] = True
        check_size("the input", body["input"], limit_of(self.app, LARGE_BYTES_MAX))

        async def start(caller: Caller) -> None:
            # The cluster keeps a refusal under its idempotency key.
            own = headers | conditions() if signal or "reuse" in body else headers
            await starts.start(caller, handle.kind, handle.key, body, own)

        return after_commit(self.app, start, handle)

    def handle(self, key: str) -> Handle[R]:
        """The run with this key. Sends no request."""
        return Handle(self.app, self.lane_of(key), key, self.parameters)

    def _ops(self, handle: Handle[R], args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[dict[str, Any]]:
        """A start as part of an actor's commit."""
        ops = [op_for(self.with_options(key=handle.key, signal=None), args, kwargs, NO_OPTIONS).op | {"detach": True}]
        if signal := self.options.get("signal"):
            ops.append(op_for(handle.inbox(signal[0]), (signal[1],), {}, NO_OPTIONS, self.app).op)
        return ops

"""`WorkflowDef`: a function that runs as a workflow, and how it is started."""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, cast, overload

from typing_extensions import TypedDict, TypeVarTuple, Unpack

from .. import tracing
from ..codecs import plain
from ..http import Caller, conditions, encode, fresh_key
from ..parameters import Arguments
from ..spans import Span, span_text, time_left
from .handle import Handle
from .kinds import Kind, after_commit, path_of
from .values import bound_parameters, dump_call

if TYPE_CHECKING:
    from ..app import Quorate
    from .context import Workflow

P = ParamSpec("P")
R = TypeVar("R")
A = TypeVar("A")
B = TypeVar("B")
T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
Ts = TypeVarTuple("Ts")


class StartOptions(TypedDict, total=False):
    key: str | None
    """Names the run. A second start with the same key and arguments finds the first one. By default it is random."""
    delay: Span | None
    deadline: Span | None
    """The run is cancelled after this time."""
    priority: int
    """0 to 9. Runs with higher numbers come first."""
    signal: tuple[str, Any] | None
    """The name and the data of a signal. It is also delivered if the run exists."""


class _Takes(Protocol[Unpack[Ts], T_co]):
    """A workflow that can be called with these positional arguments, and its result."""

    @property
    def function(self) -> Callable[[Workflow, Unpack[Ts]], Coroutine[Any, Any, T_co]]: ...


_Started = Coroutine[Any, Any, Handle[T]]


class WorkflowDecorator(Protocol):
    def __call__(
        self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /
    ) -> WorkflowDef[P, R]: ...


class WorkflowDef(Kind, Generic[P, R]):
    """The result of `@app.workflow`."""

    def __init__(
        self,
        app: Quorate,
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
        """
        key = kwargs.pop("key", self.options.get("key"))
        handle = self.handle(fresh_key() if key is None else key)
        body = self.settings() | {"input": self.dump_input(args, kwargs)}
        headers = tracing.context_of_start(self.name)
        if signal := self.options.get("signal"):
            body["signal"] = {"name": signal[0], "data": plain(signal[1])}
            headers |= conditions()
        content, path = encode(body), path_of("workflows", handle.kind, handle.key)

        async def put(caller: Caller) -> None:
            await caller.request("PUT", path, content=content, headers=headers, queue=handle.kind)

        return after_commit(self.app, put, handle)

    def handle(self, key: str) -> Handle[R]:
        """The run with this key. Sends no request."""
        return Handle(self.app, self.lane_of(key), key, self.parameters)

    def with_options(self, **options: Unpack[StartOptions]) -> WorkflowDef[P, R]:
        """The same workflow with other options: `fulfil.with_options(key="ord_1", delay="1h").start(…)`."""
        if unknown := options.keys() - StartOptions.__annotations__.keys():
            raise TypeError(
                f"`{min(unknown)}` is no option of a run; those are {', '.join(StartOptions.__annotations__)}"
            )
        changed = copy.copy(self)
        changed.options = cast(StartOptions, {**self.options, **options})
        return changed

    def settings(self) -> dict[str, Any]:
        """The times and the priority of a new run, as the API reads them."""
        spans = {"delay": self.options.get("delay"), "deadline": self.options.get("deadline")}
        settings: dict[str, Any] = {name: span_text(time_left(one)) for name, one in spans.items() if one is not None}
        if priority := self.options.get("priority"):
            settings["priority"] = priority
        return settings

    def dump_input(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        return dump_call(self.name, self.parameters, args, kwargs)

    def load_input(self, data: Any) -> Arguments:
        """The arguments for the function, as a copy. Raises `TypeError` if they do not fit."""
        args, kwargs = self._arguments(copy.deepcopy(data))
        self.parameters.check(args, kwargs)
        return self.parameters.load(args, kwargs)

    def _arguments(self, data: Any) -> Arguments:
        """Programs in other languages may send the keyword arguments, or the only argument."""
        if data is None:
            return [], {}
        if isinstance(data, dict):
            args, kwargs = data.get("args", []), data.get("kwargs", {})
            if data and data.keys() <= {"args", "kwargs"} and isinstance(args, list) and isinstance(kwargs, dict):
                return args, kwargs
            with contextlib.suppress(TypeError):
                self.parameters.check((), data)
                return [], data
        return [data], {}

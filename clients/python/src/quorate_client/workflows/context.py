"""`Workflow`: the context through which a workflow's function does everything that has to be remembered."""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Generator
from datetime import datetime
from typing import Any, Generic, NoReturn, ParamSpec, TypeVar, overload

from ..durable.call_options import NO_OPTIONS
from ..durable.errors import ChildFailedError, error_text
from ..durable.receivers import ActorMethod, Inbox
from ..durable.startable import Startable
from ..durable.targets import op_for
from ..durable.types import Entry
from ..durable.values import LARGE_BYTES_MAX, check_size, digest, limit_of, time_of
from ..tasks.task import Task
from ..types import Json
from ..values.codecs import plain
from ..values.parameters import Parameters
from ..values.spans import Span, span_text, time_left, time_text
from .loop import Closed
from .operation import Operation, refuse_in_wait
from .patches import Patch
from .playback import Playback
from .questions import REPLY_BYTES_MAX, Question
from .sites import line_of
from .steps import Step, recorded_result

P = ParamSpec("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)

PROGRESS_BYTES_MAX = 4 * 1024


class Restart(BaseException):
    """Ends the function for `ctx.restart`. `except Exception` does not catch it."""

    def __init__(self, data: Json) -> None:
        self.input = data


class Child(Generic[R_co]):
    """A task or a workflow that `ctx.call` has started. Awaiting it gives its result, or raises `ChildFailedError`."""

    def __init__(self, playback: Playback, operation: Operation[R_co], parameters: Parameters | None) -> None:
        self.name = operation.name
        self._playback = playback
        self._operation = operation
        self._parameters = parameters

    def cancel(self) -> None:
        """Asks the child to cancel. It may still succeed."""
        self._playback.cancel_child(self.name)

    def add_done_callback(self, _: object) -> NoReturn:
        refuse_in_wait()

    def __await__(self) -> Generator[Any, None, R_co]:
        return self._operation.__await__()


class Workflow:
    """The function is replayed at each wake-up. So it may wait only for these methods, in any of its asyncio tasks.

    An operation gets its name and starts when its method is called, not when it is awaited.
    """

    def __init__(self, definition: Startable[..., Any], playback: Playback, key: str, version: int) -> None:
        self.key = key
        self.version = version
        """The `version` of the code with which the run began."""
        self._definition = definition
        self._playback = playback
        self._options = NO_OPTIONS
        self._compensations: list[Step] = []
        self._patches: dict[str, Patch] = {}
        self._children: list[str] = []
        self._signal_waits: dict[str, list[Operation[Any]]] = {}
        """By the name of a signal: the waits for it whose outcome the code may not have got."""

    @property
    def is_replaying(self) -> bool:
        """True at a place that the run is known to have passed before. Use it to keep logs from repeating.

        It is never true at a new place. After the last recorded operation, another worker may see false again.
        """
        return self._playback.is_replaying

    @property
    def should_restart(self) -> bool:
        """True once the function has got 800 outcomes or 6 MiB. Then it is time for `restart`."""
        return self._playback.usage.is_high()

    def options(
        self,
        *,
        name: str | None = None,
        retries: int | None = None,
        retry_for: tuple[type[Exception], ...] | None = None,
        backoff_min: Span | None = None,
        backoff_max: Span | None = None,
        timeout: Span | None = None,
    ) -> Workflow:
        """The same context with options: `ctx.options(retries=3).step(…)`.

        `name` is that of the entry in the journal. `timeout` limits one attempt of a step, or a whole child or wait.

        A child task ignores `retry_for`, and a child workflow takes only `name` and `timeout`, which is its deadline.
        The worker warns about an option that has no effect.
        """
        given: dict[str, Any] = {"name": name, "retries": retries, "retry_for": retry_for, "timeout": timeout}
        given |= {"backoff_min": backoff_min, "backoff_max": backoff_max}
        changed = copy.copy(self)
        changed._options = dataclasses.replace(
            self._options, **{option: value for option, value in given.items() if value is not None}
        )
        return changed

    @overload
    def step(self, fn: Callable[P, Coroutine[Any, Any, R]], /, *args: P.args, **kwargs: P.kwargs) -> Awaitable[R]: ...
    @overload
    def step(self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Awaitable[R]: ...
    def step(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Awaitable[Any]:
        """Runs a function in this worker, and records its result. After that it never runs again.

        An exception is retried, by default 9 times. Then this raises `StepFailedError`.

        The function gets a copy of the context variables, and of each argument that a task could take, which a replay
        compares with the journal. It gets any other argument itself, such as a connection, and a replay does not check
        it. A failed step that nothing has awaited fails the run when the function returns or restarts.

        A result that cannot be stored blocks the run, and `resume` runs the step again. But a step that starts at most
        once raises `StepFailedError` after `resume`, and one with too large a result raises it at once. That error has
        `is_work_done`, and blocks the run unless the function catches it.
        """
        return self._playback.ask_step(Step(self._definition.app, fn, args, kwargs, self._options))

    def call(self, target: Task[P, Any, R] | Startable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Child[R]:
        """Starts a task or a workflow, once. It is cancelled if this workflow ends first."""
        label, op, hashed, parameters = op_for(target, args, kwargs, self._options)
        if op["op"] != "child":
            raise TypeError("ctx.call takes a task or a workflow; use ctx.send, or call an actor inside of a step")
        operation = self._ask(label, hashed, op, lambda entry: _end_of_child(entry["name"], entry, parameters))
        self._children.append(operation.name)
        return Child(self._playback, operation, parameters)

    @overload
    def send(
        self, target: Task[P, Any, Any] | Startable[P, Any] | ActorMethod[P], /, *args: P.args, **kwargs: P.kwargs
    ) -> Awaitable[None]: ...
    @overload
    def send(self, target: Inbox, data: Json = None, /) -> Awaitable[None]: ...
    def send(self, target: Any, /, *args: Any, **kwargs: Any) -> Awaitable[None]:
        """Starts a task or a workflow that outlives this one, or sends a message or a signal. It happens once.

        It does not wait for the delivery, so the handle of a new workflow can raise `NotFoundError` at first.
        """
        label, op, hashed, _ = op_for(target, args, kwargs, self._options, self._definition.app)
        return self._ask(label, hashed, op | {"detach": True} if op["op"] == "child" else op, lambda _: None)

    def sleep(self, duration: Span | datetime) -> Awaitable[None]:
        """Waits for a duration, or until a time, without a worker."""
        until = {"until": time_text(duration)} if isinstance(duration, datetime) else _after(duration)
        return self._ask("sleep", None, {"op": "wait", "any": [until]}, lambda _: None)

    def signal(self, name: str, *, timeout: Span | None = None) -> Awaitable[Any]:
        """Takes the oldest signal of this name, or waits for one. Returns its data, or raises `TimeoutError`."""
        return self._wait(f"signal:{name}", (name,), timeout, lambda entry: copy.deepcopy(entry.get("value")))

    def question(self, name: str, *, timeout: Span | None = None) -> Awaitable[Question]:
        """Like `signal`, for what `run.ask` sends. The caller waits for `reply` or `reject` of the result."""
        return self._wait(f"question:{name}", (name,), timeout, self._question)

    def first(self, *sources: str | Child[Any], timeout: Span | None = None) -> Awaitable[tuple[int, Any]]:
        """Waits for the first of several signals and children. Returns its index, and its data or result.

        The cluster decides, once. Other signals stay in the inbox, and other children go on. A question comes as a
        `Question`.
        """

        def read(entry: Entry) -> tuple[int, Any]:
            index = entry["winner"]
            source = sources[index]
            if isinstance(source, str):
                return index, self._question(entry) if "question" in entry else copy.deepcopy(entry.get("value"))
            return index, _end_of_child(source.name, entry, source._parameters)

        if not sources or not all(isinstance(source, str | Child) for source in sources):
            raise TypeError("ctx.first takes names of signals, and children from ctx.call; a time is its timeout=")
        return self._wait("first", sources, timeout, read)

    def now(self) -> Awaitable[datetime]:
        """The cluster's time. A replay gets the same."""
        op = {"op": "step", "value": time_text(self._playback.clock())}
        return self._ask("now", None, op, lambda entry: time_of(entry["value"]))

    def uuid(self) -> Awaitable[uuid.UUID]:
        """A random UUID. A replay gets the same."""
        op = {"op": "step", "value": str(uuid.uuid4())}
        return self._ask("uuid", None, op, lambda entry: uuid.UUID(entry["value"]))

    def patched(self, name: str) -> Awaitable[bool]:
        """False for a run that has passed this place with code that lacked the patch. Raise `version` with it."""
        if name not in self._patches:
            self._patches[name] = Patch(self._playback, name, self._definition.version)
        return self._patches[name]

    def progress(self, value: Json) -> None:
        """Sets what `info()` and the console show as `progress`: JSON of at most 4 KiB."""
        check_size("the progress", plain(value), PROGRESS_BYTES_MAX)
        op = {"op": "progress", "value": copy.deepcopy(value)}
        if _is_in(self._playback.loop) or _is_in(self._playback.loop.outer):
            self._playback.note("progress", op)
        else:
            self._playback.loop.outer.call_soon_threadsafe(self._playback.note, "progress", op)

    def on_failure(self, fn: Callable[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Has a function run as a step if the workflow fails or is cancelled. The last one runs first.

        Register it before the step that it undoes, because a failed step may have half happened.

        The undoing waits for work in progress. A running step finishes, and the thread of one that has timed out gets
        30 seconds, after which the run is blocked. A child workflow is cancelled, and the run waits for its end. A
        running child task gets 10 seconds, and is then cancelled. After a task was cancelled or has expired while it
        ran, the run waits for the `--lease` of its own worker, plus 3 seconds. Meanwhile the journal's entry
        `quorate:wait for children` names the child.

        The run does not wait for work that `send` has started, for threads that a step has started itself, or for a
        worker that has lost its lease on the run.
        """
        step = Step(self._definition.app, fn, args, kwargs, self._options)
        step.is_compensation = True
        self._compensations.append(step)
        self._playback.has_undo = True

    def restart(self, *args: Any, **kwargs: Any) -> NoReturn:
        """Starts the function again with these arguments, an empty journal and today's version. Unread signals stay."""
        if self._playback.is_closed:
            raise Closed
        data = self._definition.dump_input(args, kwargs)
        check_size("the new input", data, limit_of(self._definition.app, LARGE_BYTES_MAX))
        raise Restart(data)

    def _question(self, entry: Entry) -> Question:
        return Question(self._playback, entry, limit_of(self._definition.app, REPLY_BYTES_MAX))

    def _ask(self, label: str, hashed: str | None, op: dict[str, Any], read: Callable[[Entry], R]) -> Operation[R]:
        return self._playback.ask(label, self._options.name, hashed, op, read)

    def _wait(
        self, label: str, sources: tuple[str | Child[Any], ...], timeout: Span | None, read: Callable[[Entry], R]
    ) -> Operation[R]:
        """The hash leaves out the timeout, so code may change it."""
        named = [{"signal": source} if isinstance(source, str) else {"child": source.name} for source in sources]
        timeout = self._options.timeout if timeout is None else timeout

        def read_in_time(entry: Entry) -> R:
            if entry["status"] == "timeout":
                raise TimeoutError(f"the time of `{entry['name']}` is up")
            return read(entry)

        op = {"op": "wait", "any": named if timeout is None else [*named, _after(timeout)]}
        operation = self._ask(label, digest(named), op, read_in_time)
        for name in (source for source in sources if isinstance(source, str)):
            self._note_wait(name, operation)
        return operation

    def _note_wait(self, name: str, operation: Operation[Any]) -> None:
        """A wait stays open when its asyncio task is cancelled, and would take the signal from a later one."""
        earlier = [one for one in self._signal_waits.get(name, ()) if not one.is_read]
        for one in earlier:
            if one.is_abandoned and (one.outcome is None or one.outcome["status"] == "done"):
                self._playback.loop.block(
                    f"{line_of(one.site)} waits for the signal `{name}` in an asyncio task that was cancelled, so "
                    "a signal would be lost; for a race use ctx.first, or its timeout="
                )
        self._signal_waits[name] = [*earlier, operation]


def _after(duration: Span) -> dict[str, str]:
    return {"after": span_text(time_left(duration))}


def _end_of_child(name: str, entry: Entry, parameters: Parameters | None) -> Any:
    if entry["status"] != "done":
        raise ChildFailedError(name, error_text(entry.get("error")))
    return recorded_result(name, entry, parameters) if parameters else copy.deepcopy(entry.get("value"))


def _is_in(loop: asyncio.AbstractEventLoop) -> bool:
    """False in the thread of a step."""
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False

"""Functions that run as tasks, and the results of their tasks."""

from __future__ import annotations

import asyncio
import copy
import functools
import inspect
import time
import warnings
from collections.abc import Awaitable, Callable, Generator, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, cast

from typing_extensions import Unpack

from .errors import NodesUnreachableError, TaskCancelledError, TaskFailedError, UnavailableError
from .http import Caller, encode, run_blocking
from .options import TaskOptions, check, new_task
from .types import TaskInfo

if TYPE_CHECKING:
    from .app import Quorate

P = ParamSpec("P")
R = TypeVar("R")
C = TypeVar("C")

WAIT_MAX = 30.0
"""The longest time that a node waits for the end of a task."""

POLL_PAUSE = 0.05
"""Pause between requests in the last second of a timeout. Nodes wait only for whole seconds."""

LAST_ANSWER = 1.0
"""Time that the last answer may take after a timeout."""


def has_loop() -> bool:
    """True in asynchronous code: there, calls must be awaited."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


class AsyncResult(Generic[R]):
    """A task that was sent. In asynchronous code, await it to know that the task is durable."""

    def __init__(self, app: Quorate, task_id: str | None, sending: asyncio.Future[TaskInfo] | None = None) -> None:
        self._app = app
        self._id = task_id
        self._sending = sending
        self._awaited = sending is None

    @property
    def id(self) -> str:
        if self._id is None:
            raise RuntimeError("the task has no id yet; await what delay() or apply_async() returned")
        return self._id

    def __await__(self) -> Generator[Any, None, AsyncResult[R]]:
        self._awaited = True
        if self._id is None and self._sending is not None:
            self._id = (yield from self._sending.__await__())["id"]
        return self

    def get(self, timeout: float | None = None) -> Awaitable[R]:
        """Waits for the end of the task and returns its result: `await result.get(timeout=10)`.

        Raises `TaskFailedError`, `TaskCancelledError`, or `TimeoutError` after `timeout` seconds. In code without an
        event loop it blocks and returns the result itself, as in Celery. `wait` does the same with the right type.
        """
        self._awaited = True
        if has_loop():
            return self._get(timeout)
        return cast(Awaitable[R], self.wait(timeout))

    async def _get(self, timeout: float | None) -> R:
        await self
        # The request's own time limit starts only when it has a connection.
        limit = None if timeout is None else timeout + 2 * LAST_ANSWER
        try:
            return cast(R, await asyncio.wait_for(ended(self._app.caller, self.id, timeout), limit))
        except asyncio.TimeoutError as error:
            # Since Python 3.11 this also catches the error of `ended`, which has a message.
            raise TimeoutError(str(error) or unanswered(self.id, timeout)) from error

    def wait(self, timeout: float | None = None) -> R:
        """Blocks until the task has ended, and returns its result. For code without an event loop."""
        return cast(R, run_blocking(ended(self._app.sync.caller, self.id, timeout)))

    def __repr__(self) -> str:
        return f"<AsyncResult {self._id or 'that is being sent'}>"

    def __del__(self) -> None:
        if not self._awaited:
            warnings.warn(
                "a task was sent without `await`; errors are only logged, and it is lost if the event loop ends first",
                RuntimeWarning,
                stacklevel=2,
                source=self,
            )


def unanswered(task_id: str, timeout: float | None) -> str:
    return f"no node told the status of {task_id} within {timeout} s"


async def ended(caller: Caller, task_id: str, timeout: float | None) -> Any:
    """The result of a task, once it has ended."""
    deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
    while True:
        left = max(deadline - time.monotonic(), 0.0)
        wait = int(min(WAIT_MAX, left))
        limit = max(left - wait, LAST_ANSWER)
        try:
            task = await caller.read(TaskInfo, f"/v1/tasks/{task_id}", wait=wait, timeout=min(limit, caller.timeout))
        except (NodesUnreachableError, UnavailableError) as error:
            if caller.timeout < limit:
                raise
            raise TimeoutError(unanswered(task_id, timeout)) from error
        if task["status"] == "succeeded":
            return task.get("result")
        if task["status"] == "failed":
            raise TaskFailedError(task)
        if task["status"] == "cancelled":
            raise TaskCancelledError(task)
        if time.monotonic() >= deadline:
            raise TimeoutError(f"{task_id} is still {task['status']} after {timeout} s")
        if not wait:
            await caller.io.sleep(min(POLL_PAUSE, left))


class Signature(Generic[R]):
    """A call of a task that was not sent yet."""

    def __init__(
        self, app: Quorate, name: str, args: Sequence[Any], kwargs: Mapping[str, Any], options: TaskOptions
    ) -> None:
        self.app = app
        self.name = name
        self.args = args
        self.kwargs = kwargs
        self.options = options

    @property
    def queue(self) -> str:
        return self.options.get("queue", "default")

    def body(self) -> dict[str, Any]:
        """The task as `POST /v1/tasks` reads it."""
        return new_task(self.name, self.args, self.kwargs, self.options)

    def encode(self) -> bytes:
        """Raises `TypeError` if an argument is no JSON."""
        try:
            return encode(self.body())
        except (TypeError, ValueError) as error:
            raise TypeError(
                f"the arguments of `{self.name}` must be JSON (texts, numbers, lists …): {error}"
            ) from error

    def delay(self) -> AsyncResult[R]:
        return self.app.enqueue(self)


def encode_all(signatures: Iterable[Signature[Any]]) -> list[bytes]:
    """The tasks of one request, which has one idempotency key."""
    signatures = list(signatures)
    if any(signature.options.get("idempotency_key") for signature in signatures):
        raise TypeError("tasks that are sent together have one idempotency key: enqueue_all(…, idempotency_key=…)")
    return [signature.encode() for signature in signatures]


class Task(Generic[P, C, R]):
    """A function that can run as a task. Calling it runs it here and now."""

    def __init__(
        self,
        app: Quorate,
        function: Callable[P, C],
        name: str,
        options: TaskOptions,
        *,
        retry_for: tuple[type[Exception], ...] = (Exception,),
        timeout: float | None = None,
    ) -> None:
        check(options)
        functools.update_wrapper(self, function)
        self.is_async = inspect.iscoroutinefunction(function)
        if timeout is not None and not self.is_async:
            raise TypeError(
                f"`{name}`: only `async def` functions can have a timeout, because threads cannot be stopped"
            )
        self.app = app
        self.function = function
        self.name = name
        self.options = options
        self.retry_for = retry_for
        self.timeout = timeout
        self._signature = inspect.signature(function)

    @property
    def queue(self) -> str:
        return self.options.get("queue", "default")

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C:
        return self.function(*args, **kwargs)

    def s(self, *args: P.args, **kwargs: P.kwargs) -> Signature[R]:
        """A call to send later, or together with others: `app.enqueue_all([…])`."""
        self._signature.bind(*args, **kwargs)
        return Signature(self.app, self.name, args, kwargs, self.options)

    def delay(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]:
        """Sends a task: `await task.delay(…)`, or `task.delay(…)` in code without an event loop.

        When it returns, the task is on the disks of a majority.
        """
        return self.s(*args, **kwargs).delay()

    def with_options(self, **options: Unpack[TaskOptions]) -> Task[P, C, R]:
        """The same task with other options: `task.with_options(countdown=60).delay(…)`."""
        check(options)
        changed = copy.copy(self)
        changed.options = cast(TaskOptions, {**self.options, **options})
        return changed

    def apply_async(
        self,
        *positional: Any,
        args: Sequence[Any] | None = None,
        kwargs: Mapping[str, Any] | None = None,
        **options: Unpack[TaskOptions],
    ) -> AsyncResult[R]:
        """Sends a task with options: `apply_async("ord_1", countdown=60)`.

        The forms of Celery work, too: `apply_async(("ord_1",), {"copy": True})` and `apply_async(args=["ord_1"])`.
        """
        given, named = arguments(positional, args, kwargs)
        send = cast("Callable[..., AsyncResult[R]]", self.with_options(**options).delay)
        return send(*given, **named)


def arguments(
    positional: tuple[Any, ...], args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None
) -> tuple[Sequence[Any], Mapping[str, Any]]:
    """The arguments of a task in a call of `apply_async`."""
    if args is not None:
        if positional:
            raise TypeError("apply_async takes the task's arguments either one by one or in `args`, not both")
        return args, kwargs or {}
    match positional:
        case (tuple() as given,):
            return given, kwargs or {}
        case (tuple() as given, dict() as named) if kwargs is None:
            return given, named
        case (list() as given,):
            raise TypeError(
                "apply_async([…]) is ambiguous: write args=[…] if the list holds the arguments, "
                "or args=[[…]] if it is the only argument"
            )
    return positional, kwargs or {}

"""`AsyncResult`: a task that was sent, and the wait for its end."""

from __future__ import annotations

import asyncio
import contextlib
import time
import warnings
from collections.abc import Generator, Iterator, Mapping
from typing import Any, Generic, Protocol, TypeVar, cast
from weakref import WeakKeyDictionary

from ..api.pending import Pending
from ..api.resources import Tasks
from ..errors import NodesUnreachableError, TaskCancelledError, TaskFailedError, UnavailableError
from ..transport.client import Client
from ..transport.http import AsyncIO, Caller, prefer, run_blocking
from ..transport.overload import outlasting_overload
from ..types import TaskInfo, TaskStatus
from ..values.either import Either
from ..values.envelopes import opened
from ..values.parameters import Parameters
from . import subtasks
from .names import find
from .sender import Sending
from .status import Status, must_be_called

R = TypeVar("R")

WAIT_MAX = 30.0
"""The longest time that a node waits for the end of a task."""

POLL_PAUSE = 0.05
"""Pause between requests in the last second of a timeout. Nodes wait only for whole seconds."""

LAST_ANSWER = 1.0
"""Time that the last answer may take after a timeout."""

CONNECTED_MAX = 100
"""Calls of `get` in an event loop that each wait on a connection. Further ones poll."""

POLLS_PER_SECOND = 200
"""Requests of all polling calls together, after the first one of each call."""

_ENDED = ("succeeded", "failed", "cancelled")


class _Function(Protocol):
    parameters: Parameters


class ResultApp(Client, Protocol):
    """The part of `Quorate` that a result needs."""

    @property
    def functions(self) -> Mapping[str, _Function]: ...


def has_loop() -> bool:
    """True in asynchronous code: there, calls must be awaited."""
    return asyncio._get_running_loop() is not None


class AsyncResult(Generic[R]):
    """A task that was sent. In asynchronous code, await it to know that the task is durable.

    In one event loop, up to 100 calls of `get()` each wait on a connection. Further calls poll, together up to 200
    times a second.
    """

    def __init__(
        self,
        app: ResultApp,
        task_id: str | None,
        sending: Sending | None = None,
        *,
        parameters: Parameters | None = None,
    ) -> None:
        self._app = app
        self._id = task_id
        self._sending = sending
        self._awaited = sending is None
        self._parameters = parameters
        self._first_read_at: float | None = None

    @property
    def id(self) -> str:
        if self._id is not None:
            return self._id
        if self._sending is None:
            raise RuntimeError(
                "the task has no id: it is sent when its transaction commits; "
                "use the result after that, or send it at once with with_options(on_commit=False)"
            )
        if self._sending.late_id is not None:
            return self._sending.late_id
        answer = self._sending.answer
        if answer.done() and not answer.cancelled():
            return answer.result()["id"]
        raise RuntimeError("the task has no id yet; await what delay() or apply_async() returned")

    def __await__(self) -> Generator[Any, None, AsyncResult[R]]:
        self._awaited = True
        if self._id is None and self._sending is not None:
            self._id = self._sending.late_id or (yield from self._sending.awaited().__await__())["id"]
        return self

    def get(self, timeout: float | None = None) -> Either[R]:
        """Waits for the end of the task and returns its result: `await result.get(timeout=10)`.

        Raises `TaskFailedError`, `TaskCancelledError`, or `TimeoutError` after `timeout` seconds. In code without an
        event loop it blocks and returns the result itself, as in Celery. `wait` does the same with the right type.
        """
        self._awaited = True
        return cast("Either[R]", Pending(self._get(timeout)) if has_loop() else self.wait(timeout))

    async def _get(self, timeout: float | None) -> R:
        await self
        # The request's own time limit starts only when it has a connection.
        limit = None if timeout is None else max(timeout, 0.0) + 2 * LAST_ANSWER
        try:
            return self._value(await asyncio.wait_for(_succeeded(self._app.caller, self.id, timeout), limit))
        except asyncio.TimeoutError as error:
            # Since Python 3.11 this also catches the error of `_succeeded`, which has a message.
            raise TimeoutError(str(error) or unanswered(self.id, timeout)) from error

    def wait(self, timeout: float | None = None) -> R:
        """Blocks until the task has ended, and returns its result. For code without an event loop."""
        return self._value(run_blocking(_succeeded(self._app.sync.caller, self.id, timeout)))

    def _value(self, task: TaskInfo) -> R:
        """The result, as the annotation of the function says if this program has the function."""
        parameters, payload = self._parameters, task["payload"]
        if parameters is None and isinstance(payload, dict):
            function = find(self._app.functions, str(payload.get("task")))
            parameters = function.parameters if function else None
        return cast(R, parameters.load_result(task.get("result")) if parameters else task.get("result"))

    @must_be_called
    def status(self) -> Any:
        """The present status, such as `"queued"` or `"succeeded"`. In asynchronous code, await it."""
        self._awaited = True
        return Pending(self._status()) if has_loop() else run_blocking(self._read_status(self._app.sync.caller))

    def ready(self) -> Any:
        """True if the task has succeeded, has failed or was cancelled. In asynchronous code, await it."""
        self._awaited = True
        return Pending(self._ready()) if has_loop() else self.status() in _ENDED

    async def _status(self) -> TaskStatus:
        await self
        return await self._read_status(self._app.caller)

    async def _read_status(self, caller: Caller) -> TaskStatus:
        self._first_read_at = self._first_read_at or time.monotonic()
        task = await Tasks(caller).get(self.id)
        subtasks.warn_if_queued(task, self._first_read_at)
        return cast(TaskStatus, Status(task["status"]))

    async def _ready(self) -> bool:
        return await self._status() in _ENDED

    def __repr__(self) -> str:
        return f"<AsyncResult {self._id or 'that is being sent'}>"

    def __del__(self) -> None:
        if not self._awaited:
            warnings.warn(
                "a task was sent without `await`, so its errors are only logged",
                RuntimeWarning,
                stacklevel=2,
                source=self,
            )


def unanswered(task_id: str, timeout: float | None) -> str:
    return f"no node told the status of {task_id} within {timeout} s"


async def ended(caller: Caller, task_id: str, timeout: float | None) -> Any:
    """The result of a task as JSON, once it has ended."""
    return (await _succeeded(caller, task_id, timeout)).get("result")


async def _succeeded(caller: Caller, task_id: str, timeout: float | None) -> TaskInfo:
    task: TaskInfo = await last_state(caller, f"/v1/tasks/{task_id}", task_id, timeout)
    if task["status"] == "failed":
        raise TaskFailedError(task)
    if task["status"] == "cancelled":
        raise TaskCancelledError(task)
    task["result"] = await opened(caller.codec, task.get("result"))
    return task


async def last_state(caller: Caller, path: str, name: str, timeout: float | None, *, queue: str = "") -> Any:
    """Reads a task or a workflow until it has ended."""
    began, is_subtask = time.monotonic(), subtasks.is_in_task() and path.startswith("/v1/tasks/")
    deadline = began + (float("inf") if timeout is None else timeout)
    while True:
        left = max(deadline - time.monotonic(), 0.0)
        with waiting_for(caller, min(left, subtasks.TIMEOUT_SECONDS) if is_subtask else left) as wait:
            limit = max(left - wait, LAST_ANSWER)
            try:
                with outlasting_overload(left):
                    answer = await caller.request(
                        "GET", path, headers=prefer(wait), wait=wait, timeout=min(limit, caller.timeout), queue=queue
                    )
            except (NodesUnreachableError, UnavailableError) as error:
                if caller.timeout < limit:
                    raise
                raise TimeoutError(unanswered(name, timeout)) from error
        state = answer.json()
        if state["status"] in _ENDED:
            return state
        if is_subtask:
            subtasks.warn_if_queued(state, began)
        if (left := deadline - time.monotonic()) <= 0:
            reason = ""
            if state["status"] == "blocked":
                reason = f". Fix the cause and call `run.resume()`. The last error: {state.get('error')}"
            raise TimeoutError(f"{name} is still {state['status']} after {timeout} s{reason}")
        if not wait:
            await pause(caller, left)


@contextlib.contextmanager
def waiting_for(caller: Caller, left: float) -> Iterator[int]:
    """Yields the seconds for which a request may wait at its node. With 0 it polls: see `pause`."""
    calls = _calls_of(caller)
    wait = int(min(WAIT_MAX, left)) if calls["connected"] < CONNECTED_MAX else 0
    kind = "connected" if wait else "polling"
    calls[kind] += 1
    try:
        yield wait
    finally:
        calls[kind] -= 1


async def pause(caller: Caller, left: float) -> None:
    """The time between two requests of a call that polls."""
    with waiting_for(caller, 0.0):
        await caller.io.sleep(min(max(POLL_PAUSE, _calls_of(caller)["polling"] / POLLS_PER_SECOND), left))


_calls: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, int]] = WeakKeyDictionary()


def _calls_of(caller: Caller) -> dict[str, int]:
    """The waiting calls of this event loop. Blocking calls have no limit, because each has a thread."""
    none = {"connected": 0, "polling": 0}
    return _calls.setdefault(asyncio.get_running_loop(), none) if isinstance(caller.io, AsyncIO) else none

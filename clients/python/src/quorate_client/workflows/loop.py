"""`WorkflowLoop`: the event loop of one pass through a workflow's function. It has no clock and no I/O.

Only outcomes from the journal wake its tasks, and it runs their callbacks in a fixed order until none is left. So
tasks, locks, queues and races of asyncio behave alike in each replay. Any other wait blocks the run.

asyncio's timers block the run, too. Durable ones would add entries that the journals of unfinished runs do not have.
"""

from __future__ import annotations

import asyncio
import collections
import contextvars
import logging
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Generator
from types import FrameType
from typing import Any, NoReturn, cast

from .sites import Site, line_of

log = logging.getLogger("quorate.worker")

CALLBACKS_MAX = 200_000
"""A function that needs more after one outcome is taken to poll, and would hold up the whole worker."""

_TIMER = (
    "uses a timer of asyncio",
    "use ctx.sleep, the timeout= of ctx.signal and ctx.first, or ctx.options(timeout=…) for a step or a child",
)
_FOREIGN = ("waits for something outside of the run", "move that into ctx.step, or wait for a signal")


class Closed(asyncio.CancelledError):
    """The context records nothing any more, because the run is parked or goes on elsewhere."""


_EventLoop: Any = asyncio.AbstractEventLoop
"""Type checkers would demand all its methods for I/O."""


class WorkflowLoop(_EventLoop):  # type: ignore[misc]
    def __init__(self, blocked: Callable[[str], None]) -> None:
        """`blocked` gets the reason why the run cannot go on."""
        self.outer = asyncio.get_running_loop()
        self.tasks: list[WorkflowTask] = []
        self.hash_base = 0
        self._blocked = blocked
        self._ready: collections.deque[asyncio.Handle] = collections.deque()
        self._idle: list[asyncio.Future[None]] = []
        self._thread: int | None = None
        self._outer_task: asyncio.Task[Any] | None = None
        self._is_stopped = False

    # For `Playback`

    def __enter__(self) -> None:
        """Makes it the running loop, in the middle of a task of the worker's loop."""
        task = self._outer_task = asyncio.current_task(self.outer)
        if task is not None:
            asyncio._leave_task(self.outer, task)
        asyncio._set_running_loop(self)
        self._thread = threading.get_ident()

    def __exit__(self, *_: object) -> None:
        task, self._outer_task, self._thread = self._outer_task, None, None
        asyncio._set_running_loop(self.outer)
        if task is not None:
            asyncio._enter_task(self.outer, task)

    @property
    def has_work(self) -> bool:
        return bool(self._ready or self._idle)

    def run_until_idle(self) -> None:
        for _ in range(CALLBACKS_MAX):
            if not self._ready and not self._wake_idle():
                return
            if not (handle := self._ready.popleft()).cancelled():
                try:
                    handle._run()
                except SystemExit:
                    continue  # The task has this exception, too.
        self._ready.clear()
        polling = next((task for task in self.tasks if not task.done() and task.watched.is_polling), self.tasks[0])
        self.refuse("polls without an end", "wait for an operation of ctx", polling.watched.site())

    def idle(self) -> asyncio.Future[None]:
        """Completes when all other tasks wait."""
        self._idle.append(self.create_future())
        return self._idle[-1]

    def cancel_all(self) -> None:
        self._is_stopped = True
        for task in self.tasks:
            task.cancel()
        self.run_until_idle()

    def refuse(self, what: str, instead: str, site: Site) -> None:
        self._blocked(f"{line_of(site)} {what}, which a replay cannot repeat; {instead}")

    def refuse_wait(self, task: WorkflowTask) -> None:
        self.refuse(*_FOREIGN, task.watched.site())

    def block(self, reason: str) -> NoReturn:
        """Blocks the run from within its function."""
        self._blocked(reason)
        raise Closed

    # For asyncio

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task(self, coro: Any, **options: Any) -> Any:
        """Takes an operation, too. No task starts eagerly."""
        if options:
            options = {name: value for name, value in options.items() if name != "eager_start" and value is not None}
        self.tasks.append(WorkflowTask(_Watched(coro if asyncio.iscoroutine(coro) else _awaited(coro), self), options))
        return self.tasks[-1]

    def call_soon(self, callback: Any, *args: Any, context: contextvars.Context | None = None) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        if self._thread == threading.get_ident():
            self._ready.append(handle)
        elif not self._is_stopped:
            woken = getattr(callback, "__self__", None)
            task = woken if isinstance(woken, WorkflowTask) else self.tasks[0]
            self.outer.call_soon_threadsafe(self.refuse, *_FOREIGN, task.watched.site())
        return handle

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
        if self._thread == threading.get_ident() and not self._is_stopped:
            self._refuse_here(*_FOREIGN)
        return self.call_soon(callback, *args, context=context)

    def call_later(self, *_: Any, **__: Any) -> NoReturn:
        self._refuse_here(*_TIMER)

    call_at = call_later

    def time(self) -> float:
        return time.monotonic()

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return self._thread is not None

    def is_closed(self) -> bool:
        return False

    def get_task_factory(self) -> None:
        return None

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        if not self._is_stopped:
            log.error("%s", context["message"], exc_info=context.get("exception"))

    def _refuse_io(self, *_: Any, **__: Any) -> NoReturn:
        self._refuse_here(*_FOREIGN)

    run_in_executor = getaddrinfo = getnameinfo = create_connection = create_unix_connection = _refuse_io
    create_server = create_unix_server = create_datagram_endpoint = subprocess_exec = subprocess_shell = _refuse_io
    sock_connect = sock_accept = sock_recv = sock_recv_into = sock_sendall = add_reader = add_writer = _refuse_io

    def _refuse_here(self, what: str, instead: str) -> NoReturn:
        task = asyncio.current_task()
        self.refuse(what, instead, present_site() + (task.watched.origin if isinstance(task, WorkflowTask) else ()))
        raise Closed

    def _wake_idle(self) -> bool:
        while self._idle:
            if not (future := self._idle.pop()).done():
                future.set_result(None)
        return bool(self._ready)


class WorkflowTask(asyncio.Task):  # type: ignore[type-arg]
    """Its hash is the same in each pass. So is the order of the sets that `asyncio.wait` returns."""

    def __init__(self, watched: _Watched, options: dict[str, Any]) -> None:
        self.watched = watched
        self._hash = watched.loop.hash_base + len(watched.loop.tasks)
        super().__init__(watched, loop=watched.loop, **options)

    def __hash__(self) -> int:
        return self._hash

    def unseen_error(self) -> BaseException | None:
        """Its exception, if no code has got it."""
        return self.exception() if self.done() and getattr(self, "_log_traceback", False) else None


class _Watched(Coroutine[Any, Any, Any]):
    """A task's coroutine. asyncio answers a wait for a foreign future with an error that the code could catch."""

    def __init__(self, coroutine: Any, loop: WorkflowLoop) -> None:
        self.loop = loop
        self.is_polling = False
        self.origin = present_site() if loop.tasks else ()
        """The place that has created the task."""
        self._coroutine = coroutine

    def send(self, value: Any) -> Any:
        return self._checked(self._coroutine.send(value))

    def throw(self, *error: Any) -> Any:
        return self._checked(self._coroutine.throw(*error))

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, Any]:
        return cast("Generator[Any, None, Any]", self._coroutine.__await__())

    def site(self) -> Site:
        """The place at which it waits."""
        site, inner = [], self._coroutine
        while frame := getattr(inner, "cr_frame", None) or getattr(inner, "gi_frame", None):
            site.append((frame.f_code.co_filename, frame.f_lineno))
            inner = getattr(inner, "cr_await", None) or getattr(inner, "gi_yieldfrom", None)
        return (*reversed(site), *self.origin)

    def _checked(self, awaited: Any) -> Any:
        self.is_polling = awaited is None
        if asyncio.isfuture(awaited) and awaited.get_loop() is not self.loop:
            self.loop.refuse(*_FOREIGN, self.site())
            # The future belongs to others, so this task must neither hold nor cancel it.
            awaited._asyncio_future_blocking = False
            return self.throw(Closed())
        return awaited


_ENTRANCES = {id(function.__code__) for function in (_Watched.send, _Watched.throw, WorkflowLoop.run_until_idle)}
"""The hash of a code object is slow."""


def present_site() -> Site:
    """The calls that have led here, within the present task."""
    site = []
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and id(frame.f_code) not in _ENTRANCES:
        site.append((frame.f_code.co_filename, frame.f_lineno))
        frame = frame.f_back
    return tuple(site)


def running_loop() -> WorkflowLoop:
    """For code that only a workflow's function calls."""
    loop = asyncio.get_running_loop()
    if not isinstance(loop, WorkflowLoop):
        raise RuntimeError("only a workflow's function can wait for its operations, and a step cannot")
    return loop


async def _awaited(awaitable: Awaitable[Any]) -> Any:
    return await awaitable

"""Runs a function that is no coroutine in a thread, and interrupts it there."""

from __future__ import annotations

import asyncio
import contextvars
import ctypes
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any


class Interrupted(BaseException):
    """Raised in a function whose attempt has timed out or was cancelled. `except Exception` does not catch it."""


async def in_thread(function: Callable[[], Any], threads: futures.Executor) -> Any:
    """If this is cancelled, the function gets `Interrupted` when it next runs Python code."""
    if isinstance(threads, Inline):
        return threads.call(function)
    job = _Job(function)
    try:
        result, error = await asyncio.get_running_loop().run_in_executor(threads, contextvars.copy_context().run, job)
    except asyncio.CancelledError as cancelled:
        job.interrupt()
        # A signal may have interrupted the function already. Its error shows where it was.
        raise cancelled from job.error
    if error is not None:
        raise error
    return result


class Inline(futures.Executor):
    """Has `in_thread` call the function at once, without an event loop."""

    def __init__(self, call: Callable[[Callable[[], Any]], Any]) -> None:
        self.call = call


class _Job:
    def __init__(self, function: Callable[[], Any]) -> None:
        self.error: BaseException | None = None
        self._function = function
        self._lock = threading.Lock()
        self._thread: int | None = None
        self._is_interrupted = False

    def __call__(self) -> tuple[Any, BaseException | None]:
        """Returns the error, because a future replaces some kinds with new ones that have no traceback."""
        try:
            try:
                with self._lock:
                    if self._is_interrupted:
                        raise Interrupted
                    self._thread = threading.get_ident()
                return self._function(), None
            finally:
                with self._lock:
                    self._thread = None
        except BaseException as error:
            self.error = error
            return None, error

    def interrupt(self) -> None:
        with self._lock:
            self._is_interrupted = True
            if self._thread not in (None, threading.get_ident()) and hasattr(ctypes, "pythonapi"):
                thread = ctypes.c_ulong(self._thread or 0)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(thread, ctypes.py_object(Interrupted))


class Watched(futures.Executor):
    """Passes the function of one attempt to an executor, and tells when its thread is free again."""

    def __init__(self, threads: futures.Executor) -> None:
        self._threads = threads
        self._job: futures.Future[Any] | None = None

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> futures.Future[Any]:
        self._job = self._threads.submit(function, *args, **kwargs)
        return self._job

    @property
    def is_busy(self) -> bool:
        return self._job is not None and not self._job.done()

    async def free(self) -> None:
        if self._job is not None and not self._job.done():
            await asyncio.wait([asyncio.wrap_future(self._job)])

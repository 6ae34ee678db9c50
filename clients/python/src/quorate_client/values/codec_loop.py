"""Keeps a codec in one event loop, because its connections work only in the loop that has opened them.

A codec's *home* is the loop that calls it first. Plain code has no loop, so it sends its calls to that home. If there
is none, the *lasting loop* of the process becomes the home, and runs in a thread of its own.

Running every codec in the lasting loop would break one that shares a client with the program's loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
import selectors
import socket
import threading
import weakref
from collections.abc import Awaitable, Callable
from concurrent import futures
from typing import TypeVar

T = TypeVar("T")

BLOCKED_SECONDS = 1.0
"""A home that does not start a call in this time may be waiting for the caller. The lasting loop then takes it."""

_homes: dict[int, asyncio.AbstractEventLoop] = {}
"""By the `id` of a codec, which need not be hashable."""


async def call(codec: object, work: Callable[[], Awaitable[T]]) -> T:
    """Runs a call of the codec for asynchronous code. A program with several loops of its own keeps them apart."""
    home, present = _home_of(codec), asyncio.get_running_loop()
    if home is None:
        _set_home(codec, present)
    elif home is _lasting.loop and home is not present:
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(_awaited(work), home))
    return await work()


def call_blocking(codec: object, work: Callable[[], Awaitable[T]]) -> T:
    """Runs a call of the codec for plain code."""
    home, present = _home_of(codec) or use_lasting_loop(codec), asyncio._get_running_loop()
    if home is not present and home is not _lasting.loop and (started := _start_in_time(home, work)):
        # A short `asyncio.run` in another thread may end before the call does.
        with contextlib.suppress(futures.CancelledError):
            return _result(started, home)
    if (lasting := _lasting.start()) is not present:
        return _result(asyncio.run_coroutine_threadsafe(_awaited(work), lasting), lasting)
    # A codec has made a blocking call that needs a codec.
    with futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(contextvars.copy_context().run, lambda: asyncio.run(_awaited(work))).result()


def use_lasting_loop(codec: object) -> asyncio.AbstractEventLoop:
    """Makes the lasting loop the home of the codec."""
    loop = _lasting.start()
    _set_home(codec, loop)
    return loop


def stop() -> None:
    """Ends the thread of the lasting loop, so that the process can fork. A later call starts another one."""
    _lasting.stop()


class _LastingLoop:
    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop | None = None
        self._lock = threading.Lock()
        self._inherited: list[asyncio.AbstractEventLoop] = []
        """The loops of parent processes. They count as running, so they cannot be closed."""

    def start(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self.loop is None:
                # A fork would share an epoll object with its parent.
                has_poll = hasattr(selectors, "PollSelector")
                loop = asyncio.SelectorEventLoop(selectors.PollSelector()) if has_poll else asyncio.new_event_loop()
                is_running = threading.Event()
                loop.call_soon(is_running.set)
                self._thread = threading.Thread(target=_serve, args=(loop,), name="quorate-codec", daemon=True)
                self._thread.start()
                is_running.wait()
                self.loop = loop
            return self.loop

    def stop(self) -> None:
        with self._lock:
            loop, self.loop = self.loop, None
            if loop is not None:
                asyncio.run_coroutine_threadsafe(loop.shutdown_default_executor(), loop).result()
                loop.call_soon_threadsafe(loop.stop)
                self._thread.join()
                loop.close()

    def leave_to_parent(self) -> None:
        """Runs in a fork. The parent's connections look closed here, so the codec's client opens new ones."""
        loop, self.loop, self._lock = self.loop, None, threading.Lock()
        _homes.clear()
        if loop is None:
            return
        self._inherited.append(loop)
        with socket.socket() as unconnected:
            # No public function lists the connections of a loop.
            for descriptor, transport in list(getattr(loop, "_transports", {}).items()):
                if not transport.is_closing():
                    os.dup2(unconnected.fileno(), descriptor, inheritable=False)


_lasting = _LastingLoop()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_lasting.leave_to_parent)


def _serve(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        # These two leave the loop if a codec raises them. Its caller gets them.
        with contextlib.suppress(SystemExit, KeyboardInterrupt):
            return loop.run_forever()


def _home_of(codec: object) -> asyncio.AbstractEventLoop | None:
    home = _homes.get(id(codec))
    return home if home is not None and home.is_running() else None


def _set_home(codec: object, loop: asyncio.AbstractEventLoop) -> None:
    if id(codec) not in _homes:
        with contextlib.suppress(TypeError):  # A class with `__slots__` may allow no weak reference.
            weakref.finalize(codec, _homes.pop, id(codec), None).atexit = False
    _homes[id(codec)] = loop


def _start_in_time(home: asyncio.AbstractEventLoop, work: Callable[[], Awaitable[T]]) -> futures.Future[T] | None:
    """`None` if the home has not started the work, and never will."""
    started: futures.Future[futures.Future[T]] = futures.Future()

    def start() -> None:
        if started.set_running_or_notify_cancel():
            started.set_result(asyncio.run_coroutine_threadsafe(_awaited(work), home))

    with contextlib.suppress(RuntimeError, futures.TimeoutError):  # The loop is closed, or blocked.
        home.call_soon_threadsafe(start)
        return started.result(BLOCKED_SECONDS)
    return None if started.cancel() else started.result()


def _result(future: futures.Future[T], loop: asyncio.AbstractEventLoop) -> T:
    """Raises `CancelledError` if the loop stops first."""
    try:
        while not future.done() and loop.is_running():
            with contextlib.suppress(futures.TimeoutError):
                future.exception(BLOCKED_SECONDS)
    finally:
        # The timeout of a task may have interrupted the wait.
        future.cancel()
    return future.result()


async def _awaited(work: Callable[[], Awaitable[T]]) -> T:
    return await work()

"""Makes a process of the worker behave like an ordinary Python process: its default event loop, and its end.

In an isolated plain function, `asyncio.get_event_loop()` behaves as in a new interpreter, even if an earlier task has
closed the loop. At the end, the app's threads get 1 second, and then its exit handlers run.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import logging
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

from .sharing import is_library

THREADS_SECONDS = 1.0
"""Time that threads get to finish before the exit handlers run. One that never ends must not keep the process alive."""


def renew_default_loop() -> None:
    """Lets `get_event_loop` create a loop again after a function has used `asyncio.run`, or has closed the loop.

    Python 3.14 creates none in a new interpreter either.
    """
    if sys.version_info < (3, 14):
        # No public function undoes `set_event_loop`.
        state: Any = getattr(asyncio.get_event_loop_policy(), "_local", None)
        if getattr(state, "_set_called", False) and (state._loop is None or state._loop.is_closed()):
            state._loop, state._set_called = None, False


@contextlib.contextmanager
def own_exit_handlers() -> Iterator[list[str]]:
    """Yields a list that gets the modules of the program which register an exit handler meanwhile."""
    modules: list[str] = []
    register = atexit.register

    def noting(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if not is_library(module := sys._getframe(1).f_globals.get("__name__")):
            modules.append(str(module))
        return register(function, *args, **kwargs)

    atexit.register = noting
    try:
        yield modules
    finally:
        atexit.register = register


def disown_finalizers() -> None:
    """Call it in a fork. An object such as a `TemporaryDirectory` from the import belongs to the supervisor."""
    for finalizer in list(getattr(weakref.finalize, "_registry", ())):
        finalizer.atexit = False


def run_exit_handlers() -> None:
    end = time.monotonic() + THREADS_SECONDS
    for thread in threading.enumerate():
        if not thread.daemon and thread is not threading.current_thread():
            thread.join(max(end - time.monotonic(), 0.0))
    atexit._run_exitfuncs()


def exit_now(code: int) -> NoReturn:
    """Ends the process, although threads of the app may still run."""
    with contextlib.suppress(Exception):
        logging.shutdown()
    flush()
    os._exit(code)


def flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except (OSError, ValueError):
            continue

"""Keeps the worker's signal handling out of processes that a task forks.

A fork inherits the handlers, and the socket through which asyncio learns of signals. A SIGTERM to such a process would
be ignored by it, and would stop the worker.
"""

from __future__ import annotations

import functools
import os
import signal
import threading

_forking = threading.local()


@functools.cache
def reset_in_forks() -> None:
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)


def _block() -> None:
    """A signal that comes right after the fork waits until the handlers are reset."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGINT, signal.SIGUSR1))


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _reset() -> None:
    signal.set_wakeup_fd(-1)
    for number in signal.valid_signals():
        module = getattr(signal.getsignal(number), "__module__", None) or ""
        if module.startswith(("asyncio.", "uvloop", "quorate_client.")):
            signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)
    _unblock()

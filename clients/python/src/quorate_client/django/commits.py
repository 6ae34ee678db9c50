"""Sends the tasks of a transaction after its commit.

Django skips the remaining callbacks when one raises. So a failed send passes its error on, and only the last one
raises. If a callback of the program raises, the skipped sends still run, because the transaction has committed.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import weakref
from collections.abc import Callable

from django.db.backends.base.base import BaseDatabaseWrapper

log = logging.getLogger("quorate.django")


def send_after_commit(connection: BaseDatabaseWrapper, send: Callable[[], None]) -> None:
    added = _Send(send)
    callbacks = (entry[1] for entry in reversed(connection.run_on_commit))
    if previous := next((callback for callback in callbacks if isinstance(callback, _Send)), None):
        previous.following = weakref.ref(added)
    connection.on_commit(added)
    # Django has no hook for the end of the callbacks.
    vars(connection)["run_and_clear_commit_hooks"] = functools.partial(_run_callbacks, connection)


def _run_callbacks(connection: BaseDatabaseWrapper) -> None:
    sends = [entry[1] for entry in connection.run_on_commit if isinstance(entry[1], _Send)]
    try:
        type(connection).run_and_clear_commit_hooks(connection)
    except Exception:
        for send in sends:
            if not send.was_called:
                # The send logs its own error, and the program gets that of its callback.
                with contextlib.suppress(Exception):
                    send()
        raise


class _Send:
    def __init__(self, send: Callable[[], None]) -> None:
        self._send = send
        self.was_called = False
        self.error: Exception | None = None
        """The first error of the sends so far."""
        self.following: Callable[[], _Send | None] = lambda: None
        """The next send. It is gone if its savepoint was rolled back."""

    def __call__(self) -> None:
        self.was_called = True
        try:
            self._send()
        except Exception as error:
            log.error("the transaction is committed, but one of its tasks cannot be sent: %s", error)
            self.error = self.error or error
        if following := self.following():
            following.error = self.error
        elif self.error:
            raise self.error

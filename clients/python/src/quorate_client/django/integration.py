"""Ties tasks to Django's transactions and database connections."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar

from asgiref.sync import SyncToAsync, ThreadSensitiveContext, sync_to_async
from django.conf import settings
from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper

from ..current.framework import Framework
from ..current.hooks import Hook
from ..tasks.result import has_loop
from .commits import send_after_commit

_outer_transactions: ContextVar[frozenset[str]] = ContextVar("quorate_outer_transactions", default=frozenset())
"""The databases with an open transaction before the attempt. A test may run a task inside its own transaction."""


class Django(Framework):
    qualifies_names = True

    def __init__(self) -> None:
        super().__init__()
        self.hooks.before.append(Hook(_before_plain_function, offered=0))
        self.hooks.after.append(Hook(_after_plain_function, offered=0))

    def local_timezone(self) -> str | None:
        zone: str = settings.TIME_ZONE or "UTC"
        return None if zone.removeprefix("Etc/") in ("UTC", "GMT", "UCT", "Universal", "Zulu") else zone

    def is_in_transaction(self) -> bool:
        return bool(_in_transaction())

    def after_commit(self, send: Callable[[], None]) -> bool:
        open_ones = _in_transaction()
        if not open_ones:
            return False

        def send_or_wait() -> None:
            # The transaction of another database may still be open.
            if len(open_ones) == 1 or not self.after_commit(send):
                send()

        send_after_commit(open_ones[0], send_or_wait)
        return True

    @contextlib.asynccontextmanager
    async def async_attempt(self) -> AsyncIterator[None]:
        """As in a request under ASGI, the first query starts a thread that has the connections of this attempt."""
        # The last asgiref for Python 3.10 has no annotations for this class.
        async with ThreadSensitiveContext() as context:  # type: ignore[no-untyped-call, unused-ignore]
            try:
                yield
            finally:
                if context in SyncToAsync.context_to_thread_executor:
                    await sync_to_async(_close_all)()


def _in_transaction() -> list[BaseDatabaseWrapper]:
    return [connection for connection in connections.all(initialized_only=True) if connection.in_atomic_block]


def _before_plain_function() -> None:
    if not has_loop():
        _outer_transactions.set(frozenset(connection.alias for connection in _in_transaction()))
        _close_old()


def _after_plain_function() -> None:
    if not has_loop():
        _close_old()


def _close_old() -> None:
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.queries_log.clear()
            connection.close_if_unusable_or_obsolete()
        elif connection.alias not in _outer_transactions.get():
            # The function has left a transaction open. Later tasks must not write into it.
            connection.close()
            del connections[connection.alias]


def _close_all() -> None:
    """The thread ends, so `CONN_MAX_AGE` cannot keep its connections."""
    connections.close_all()

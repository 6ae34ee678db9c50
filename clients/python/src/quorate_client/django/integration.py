"""Ties tasks to Django's transactions and database connections."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from asgiref.sync import sync_to_async
from django.db import connections, transaction

from ..current.framework import Framework
from ..current.hooks import Hook
from ..tasks.result import has_loop


class Django(Framework):
    qualifies_names = True

    def __init__(self) -> None:
        super().__init__()
        self.hooks.before.append(Hook(_close_connections, offered=0))
        self.hooks.after.append(Hook(_close_connections, offered=0))

    def after_commit(self, send: Callable[[], None]) -> bool:
        open_ones = [one.alias for one in connections.all(initialized_only=True) if _is_in_transaction(one)]
        if not open_ones:
            return False

        def send_or_wait() -> None:
            # The transaction of another database may still be open.
            if len(open_ones) == 1 or not self.after_commit(send):
                send()

        transaction.on_commit(send_or_wait, using=open_ones[0])
        return True


def _is_in_transaction(connection: object) -> bool:
    return bool(getattr(connection, "in_atomic_block", False))


def _close_connections() -> Awaitable[None] | None:
    """The queries of an `async def` function run in a thread of asgiref, so its connections are there."""
    if has_loop():
        return sync_to_async(_close_old)()
    _close_old()
    return None


def _close_old() -> None:
    for connection in connections.all(initialized_only=True):
        # A test may run a task inside its own transaction.
        if not _is_in_transaction(connection):
            connection.close_if_unusable_or_obsolete()

"""The points at which a web framework changes the behaviour of all apps in a process."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Any
from weakref import WeakSet

from .hooks import Hooks


class Framework:
    """No framework. `quorate_client.django` has a subclass."""

    qualifies_names = False
    """True if the default name of a task includes its module."""

    def __init__(self) -> None:
        self.hooks = Hooks()
        """They run around the hooks of an app."""

    def local_timezone(self) -> str | None:
        """The time zone of the project, unless it is UTC."""
        return None

    def is_in_transaction(self) -> bool:
        return False

    def after_commit(self, send: Callable[[], None]) -> bool:
        """Has `send` called when the open transaction commits. Returns false if there is none."""
        return False

    def async_attempt(self) -> AbstractAsyncContextManager[None]:
        """Surrounds an attempt of an `async def` function and its hooks."""
        return nullcontext()


current = Framework()

apps: WeakSet[Any] = WeakSet()
"""All `Quorate` objects of this process."""

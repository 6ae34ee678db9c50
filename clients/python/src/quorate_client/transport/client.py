"""`Client`: the part of `Quorate` that sends requests.

`Quorate` is above all that it declares, so nothing there can import it. Each layer has a protocol with the members that
it needs. This is the lowest one.
"""

from __future__ import annotations

from typing import Protocol

from .http import Caller


class _BlockingClient(Protocol):
    caller: Caller


class Client(Protocol):
    caller: Caller

    @property
    def sync(self) -> _BlockingClient:
        """Has the caller for code without an event loop."""

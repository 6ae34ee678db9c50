from .http import Caller as Caller
from typing import Protocol

class _BlockingClient(Protocol):
    caller: Caller

class Client(Protocol):
    caller: Caller
    @property
    def sync(self) -> _BlockingClient: ...

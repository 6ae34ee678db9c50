from .hooks import Hooks as Hooks
from _typeshed import Incomplete
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any
from weakref import WeakSet

class Framework:
    qualifies_names: bool
    hooks: Incomplete
    def __init__(self) -> None: ...
    def local_timezone(self) -> str | None: ...
    def is_in_transaction(self) -> bool: ...
    def after_commit(self, send: Callable[[], None]) -> bool: ...
    def async_attempt(self) -> AbstractAsyncContextManager[None]: ...

current: Incomplete
apps: WeakSet[Any]

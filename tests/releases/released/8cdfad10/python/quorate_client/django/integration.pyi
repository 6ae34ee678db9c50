import contextlib
from ..current.framework import Framework as Framework
from ..current.hooks import Hook as Hook
from ..tasks.result import has_loop as has_loop
from .commits import send_after_commit as send_after_commit
from collections.abc import AsyncIterator, Callable
from django.db.backends.base.base import BaseDatabaseWrapper as BaseDatabaseWrapper

class Django(Framework):
    qualifies_names: bool
    def __init__(self) -> None: ...
    def is_in_transaction(self) -> bool: ...
    def after_commit(self, send: Callable[[], None]) -> bool: ...
    @contextlib.asynccontextmanager
    async def async_attempt(self) -> AsyncIterator[None]: ...

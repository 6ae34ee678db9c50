from _typeshed import Incomplete
from collections.abc import Callable
from django.db.backends.base.base import BaseDatabaseWrapper

log: Incomplete

def send_after_commit(connection: BaseDatabaseWrapper, send: Callable[[], None]) -> None: ...

class _Send:
    error: Exception | None
    following: Callable[[], _Send | None]
    def __init__(self, send: Callable[[], None]) -> None: ...
    def __call__(self) -> None: ...

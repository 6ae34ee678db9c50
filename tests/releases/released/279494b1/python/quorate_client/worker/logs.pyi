import contextlib
from _typeshed import Incomplete
from collections.abc import Iterator

log: Incomplete

@contextlib.contextmanager
def around_import(level: str) -> Iterator[None]: ...
def configure_logging(level: str) -> None: ...

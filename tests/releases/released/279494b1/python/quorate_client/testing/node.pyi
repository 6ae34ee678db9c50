import contextlib
from collections.abc import Iterator

@contextlib.contextmanager
def node_in_memory() -> Iterator[str]: ...

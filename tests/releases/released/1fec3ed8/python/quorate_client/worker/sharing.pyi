from ..task import Task as Task
from collections.abc import Hashable, Iterator, Mapping
from typing import Any, NamedTuple

class _Variable(NamedTuple):
    key: Hashable
    value: Any
    owner: Any

class _Use(NamedTuple):
    key: Hashable
    text: str
    is_change: bool

class _Code(NamedTuple):
    uses: list[_Use]
    callees: list[tuple[Any, Any]]

def shared_variables(tasks: Mapping[str, Task[..., Any, Any]]) -> dict[str, str]: ...

class _Reader:
    def __init__(self, packages: set[str]) -> None: ...
    def reachable_uses(self, function: Any) -> Iterator[_Use]: ...

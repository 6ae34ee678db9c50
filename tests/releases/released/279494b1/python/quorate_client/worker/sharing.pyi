from ..tasks.task import Task as Task
from .libraries import State as State, state_of as state_of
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
    is_copy: bool

class _Code(NamedTuple):
    uses: list[_Use]
    callees: list[tuple[Any, Any]]

class Variables(NamedTuple):
    shared: dict[str, str]
    copied: dict[str, str]

def shared_variables(tasks: Mapping[str, Task[..., Any, Any]]) -> dict[str, str]: ...
def variables_of(tasks: Mapping[str, Task[..., Any, Any]]) -> Variables: ...

class _Reader:
    def __init__(self, packages: set[str]) -> None: ...
    def reachable_uses(self, function: Any) -> Iterator[_Use]: ...

def is_library(module: object) -> bool: ...

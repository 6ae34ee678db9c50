from ..current import framework as framework
from ..tasks.result import has_loop as has_loop
from ..tasks.task import TaskApp as TaskApp
from ..transport.client import Client as Client
from ..transport.http import Caller as Caller, run_blocking as run_blocking
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

T = TypeVar('T')

class KindApp(TaskApp, Protocol):
    kinds: dict[str, Kind]

class Kind:
    app: Any
    name: Incomplete
    module: Incomplete
    version: Incomplete
    lanes: Incomplete
    def __init__(self, app: KindApp, name: str, *, module: str, version: int, lanes: int) -> None: ...
    def lane_of(self, key: str) -> str: ...
    def register(self) -> None: ...

def path_of(*parts: str) -> str: ...
def either(app: Client, request: Callable[[Caller], Coroutine[Any, Any, T]]) -> Coroutine[Any, Any, T]: ...
def at_once(answer: T) -> Coroutine[Any, Any, T]: ...
def after_commit(app: Client, request: Callable[[Caller], Coroutine[Any, Any, object]], answer: T) -> Coroutine[Any, Any, T]: ...

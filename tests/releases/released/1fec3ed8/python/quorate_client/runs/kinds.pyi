from .. import framework as framework
from ..app import Quorate as Quorate
from ..http import Caller as Caller, run_blocking as run_blocking
from ..result import has_loop as has_loop
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar('T')

class Kind:
    app: Incomplete
    name: Incomplete
    module: Incomplete
    version: Incomplete
    lanes: Incomplete
    def __init__(self, app: Quorate, name: str, *, module: str, version: int, lanes: int) -> None: ...
    def lane_of(self, key: str) -> str: ...
    def register(self) -> None: ...

def path_of(*parts: str) -> str: ...
def either(app: Quorate, request: Callable[[Caller], Coroutine[Any, Any, T]]) -> Coroutine[Any, Any, T]: ...
def after_commit(app: Quorate, request: Callable[[Caller], Coroutine[Any, Any, object]], answer: T) -> Coroutine[Any, Any, T]: ...

from .app import Quorate as Quorate
from .hooks import Hooks as Hooks
from _typeshed import Incomplete
from collections.abc import Callable
from weakref import WeakSet

class Framework:
    qualifies_names: bool
    hooks: Incomplete
    def __init__(self) -> None: ...
    def after_commit(self, send: Callable[[], None]) -> bool: ...

current: Incomplete
apps: WeakSet[Quorate]

from ..framework import Framework as Framework
from ..hooks import Hook as Hook
from ..result import has_loop as has_loop
from collections.abc import Callable

class Django(Framework):
    qualifies_names: bool
    def __init__(self) -> None: ...
    def after_commit(self, send: Callable[[], None]) -> bool: ...

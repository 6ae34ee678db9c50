import enum
from collections.abc import Callable
from typing import Any

class State(enum.IntEnum):
    NONE: int
    COPIED: int
    SHARED: int

def state_of(value: Any, is_own: Callable[[object], bool]) -> State: ...

import asyncio
from .journal import Identity as Identity, Journal as Journal, MismatchError as MismatchError, Names as Names
from .operation import Closed as Closed, Operation as Operation
from .steps import Step as Step, running_step as running_step
from .types import Entry as Entry
from _typeshed import Incomplete
from collections.abc import Callable
from datetime import datetime as datetime
from typing import Any, TypeVar

T = TypeVar('T')
QUIET_ROUNDS: int
UNWIND_ROUNDS: int

class Playback:
    journal: Incomplete
    changed: Incomplete
    clock: Incomplete
    main: asyncio.Task[Any] | None
    unresolved: dict[str, Operation[Any]]
    fresh: list[Operation[Any]]
    notes: dict[str, dict[str, Any]]
    mismatch: str | None
    is_ending: bool
    is_closed: bool
    def __init__(self, journal: Journal, changed: Callable[[], None], clock: Callable[[], datetime]) -> None: ...
    @property
    def is_replaying(self) -> bool: ...
    @property
    def size(self) -> int: ...
    @property
    def unasked(self) -> list[str]: ...
    def ask(self, label: str, chosen: str | None, hashed: str | None, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> Operation[T]: ...
    def note(self, key: str, op: dict[str, Any]) -> None: ...
    def cancel_child(self, name: str) -> None: ...
    def learn(self, entry: Entry) -> None: ...
    async def catch_up(self) -> None: ...
    def close(self) -> None: ...

import asyncio
from ..durable.types import Entry as Entry
from ..durable.values import time_of as time_of
from ..values.spans import time_text as time_text
from .journal import Identity as Identity, Journal as Journal, MismatchError as MismatchError, Names as Names, entry_type as entry_type
from .loop import WorkflowLoop as WorkflowLoop, present_site as present_site
from .markers import CHILDREN as CHILDREN, STOP as STOP, is_marker as is_marker
from .operation import Closed as Closed, Operation as Operation, Stopped as Stopped, is_cancellation as is_cancellation
from .sites import Site as Site
from .steps import Step as Step, running_step as running_step
from .usage import Usage as Usage
from _typeshed import Incomplete
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, TypeVar

T = TypeVar('T')
QUIET_ROUNDS: int
UNWIND_ROUNDS: int

class Playback:
    journal: Incomplete
    changed: Incomplete
    clock: Incomplete
    loop: Incomplete
    main: asyncio.Task[Any] | None
    unresolved: dict[str, Operation[Any]]
    fresh: list[Operation[Any]]
    notes: dict[str, dict[str, Any]]
    failed: list[Operation[Any]]
    usage: Incomplete
    mismatch: str | None
    deadline: datetime | None
    lease: float
    has_undo: bool
    is_ending: bool
    is_closed: bool
    delivered: int
    delivered_before: int
    def __init__(self, journal: Journal, changed: Callable[[], None], clock: Callable[[], datetime]) -> None: ...
    @property
    def was_here(self) -> bool: ...
    @property
    def is_replaying(self) -> bool: ...
    @property
    def size(self) -> int: ...
    @property
    def unasked(self) -> list[str]: ...
    @property
    def is_stopping(self) -> bool: ...
    def ask_step(self, step: Step) -> Operation[Any]: ...
    def ask(self, label: str, chosen: str | None, hashed: str | None, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> Operation[T]: ...
    def mark(self, name: str, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> Operation[T]: ...
    def check_open(self) -> None: ...
    def note(self, key: str, op: dict[str, Any]) -> None: ...
    def cancel_child(self, name: str) -> None: ...
    def learn(self, entry: Entry) -> None: ...
    async def catch_up(self) -> None: ...
    def close(self) -> None: ...

@dataclass
class _Cancellation:
    is_met: bool = ...
    is_heard: bool = ...
    is_stopped: bool = ...
    stop_at: datetime | None = ...
    sites: set[Site] = field(default_factory=set)
    children: list[str] = field(default_factory=list)

import asyncio
from . import channel as channel
from ..tasks.task import Task as Task
from .channel import Frames as Frames, Status as Status, frame as frame, shared_file as shared_file
from .child import Descriptors as Descriptors
from .functions import Failed as Failed, HandedBack as HandedBack, Outcome as Outcome, Succeeded as Succeeded, needs_loop as needs_loop, too_long as too_long
from .launch import Launcher as Launcher
from .leased import Leased as Leased
from _typeshed import Incomplete
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

log: Incomplete
STOP_SECONDS: float
EXIT_SECONDS: float
BLOCKED_SECONDS: float

@dataclass(frozen=True)
class NotStarted: ...

@dataclass(frozen=True)
class Suspect:
    reason: str
Ending = Outcome | NotStarted | Suspect

@dataclass(eq=False)
class Attempt:
    task: Leased
    function: Task[..., Any, Any] | None
    ending: asyncio.Future[Ending]
    stays: bool
    number: int = ...
    start_by: float = ...
    timer: asyncio.TimerHandle | None = ...
    is_late: bool = ...
    is_stopping: bool = ...
    has_ended: bool = ...

class Process:
    pid: int
    is_shared: bool | None
    attempts: list[Attempt]
    is_retired: bool
    is_ready: bool
    has_ended: bool
    def __init__(self, launcher: Launcher, tasks_max: int | None, changed: Callable[[Process], None]) -> None: ...
    @property
    def is_blocked(self) -> bool: ...
    async def run(self, task: Leased, function: Task[..., Any, Any] | None, *, stays: bool) -> Ending: ...
    def is_hung(self, task: Leased) -> bool: ...
    async def until_stopped(self, task: Leased) -> None: ...
    def retire(self) -> None: ...
    def drain(self) -> None: ...
    def kill(self, reason: str) -> None: ...
    def check(self, elapsed: float, *, blocked_max: float, is_stopping: bool) -> None: ...
    def exited(self, wait_status: int) -> None: ...

from ..app import Quorate as Quorate
from ..errors import QuorateError as QuorateError
from ..tasks.names import find as find
from ..tasks.task import Task as Task
from .functions import Failed as Failed, HandedBack as HandedBack, Outcome as Outcome
from .launch import Launcher as Launcher
from .leased import Leased as Leased
from .process import EXIT_SECONDS as EXIT_SECONDS, NotStarted as NotStarted, Process as Process, STOP_SECONDS as STOP_SECONDS, Suspect as Suspect
from .runner import limits_concurrency as limits_concurrency
from .sharing import variables_of as variables_of
from _typeshed import Incomplete
from collections.abc import Callable
from dataclasses import dataclass

log: Incomplete
CHECK_SECONDS: float
ISOLATED_MAX: int
BLOCKED_MIN: float

@dataclass(frozen=True)
class Limits:
    shared: int = ...
    isolated: int = ...
    tasks_per_process: int | None = ...
    blocked_seconds: float = ...

class SecondImportError(Exception): ...

class Pool:
    shares_loop: bool
    is_stopping: bool
    def __init__(self, app: Quorate, launcher: Launcher, limits: Limits) -> None: ...
    async def start(self) -> None: ...
    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None: ...
    def drain(self) -> None: ...
    async def close(self) -> None: ...

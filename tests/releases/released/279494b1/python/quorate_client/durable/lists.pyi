from ..transport.http import Caller as Caller, blocking as blocking
from ..types import Page as Page
from .kinds import path_of as path_of
from .types import ActorInfo as ActorInfo, RunStatus as RunStatus, WorkflowInfo as WorkflowInfo
from _typeshed import Incomplete

class Runs:
    def __init__(self, caller: Caller) -> None: ...
    async def workflows(self, *, kind: str | None = None, status: RunStatus | None = None, code_version: int | None = None, limit: int = 20, starting_after: str | None = None) -> Page[WorkflowInfo]: ...
    async def actors(self, kind: str | None = None, *, status: RunStatus | None = None, limit: int = 20, starting_after: str | None = None) -> Page[ActorInfo]: ...

class BlockingRuns:
    workflows: Incomplete
    actors: Incomplete
    def __init__(self, runs: Runs) -> None: ...

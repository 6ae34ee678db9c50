from ..app import Quorate as Quorate
from ..current.hooks import Hook as Hook
from ..worker.functions import Failed as Failed, Succeeded as Succeeded
from ..worker.leased import Leased as Leased
from ..worker.runs.commits import Answer as Answer, Commits as Commits
from ..worker.runs.executor import Executor as Executor
from .harness import Harness as Harness
from _typeshed import Incomplete
from collections.abc import Awaitable as Awaitable, Callable
from typing import Any

log: Incomplete

async def crash_everywhere(app: Quorate, scenario: Callable[..., Awaitable[object]], **options: Any) -> int: ...

class _CrashError(Exception): ...

class _Crashing(Commits):
    place: str | None
    def __init__(self, app: Quorate, number: int, *, is_after: bool) -> None: ...
    async def send(self, kind: str, commit: dict[str, Any]) -> Answer: ...

class _CrashingExecutor(Executor):
    async def run(self, run: Leased) -> Succeeded | Failed: ...

class _CrashingHarness(Harness):
    def __init__(self, app: Quorate, commits: _Crashing, **options: Any) -> None: ...

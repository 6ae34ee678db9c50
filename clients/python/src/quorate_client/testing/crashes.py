"""`crash_everywhere` repeats a scenario, and ends the worker at another commit each time."""

from __future__ import annotations

import itertools
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from ..app import Quorate
from ..current.hooks import Hook
from ..worker.functions import Failed, Succeeded
from ..worker.leased import Leased
from ..worker.runs.commits import Answer, Commits
from ..worker.runs.executor import Executor
from .harness import Harness

log = logging.getLogger("quorate.testing")


async def crash_everywhere(app: Quorate, scenario: Callable[..., Awaitable[object]], **options: Any) -> int:
    """Runs `await scenario(env)` without a crash, and then twice for each commit of a workflow or an actor.

    The worker dies once before that commit, and once after it without its answer. It loses the function and its running
    steps, and the run is leased again. Each round has a new node, so the scenario must reset its own fakes.

    Returns the number of commits. An error of the scenario is raised with the place of the crash. `options` are those
    of `quorate_test`.
    """
    play = Hook(scenario, offered=1)

    async def has_crashed(number: int, *, is_after: bool) -> bool:
        commits = _Crashing(app, number, is_after=is_after)
        async with _CrashingHarness(app, commits, **options) as environment:
            try:
                await play(environment)
            except BaseException as error:
                if commits.place is not None:
                    log.error("the scenario failed when the worker died %s", commits.place)
                    error.__notes__ = [*getattr(error, "__notes__", ()), f"The worker died {commits.place}."]  # type: ignore[attr-defined, unused-ignore]
                raise
        return commits.place is not None

    await has_crashed(0, is_after=False)
    for number in itertools.count(1):
        if not await has_crashed(number, is_after=False):
            break
        await has_crashed(number, is_after=True)
    return number - 1


class _CrashError(Exception):
    pass


class _Crashing(Commits):
    def __init__(self, app: Quorate, number: int, *, is_after: bool) -> None:
        super().__init__(app.caller)
        self.place: str | None = None
        self._numbers = itertools.count(1)
        self._number = number
        self._is_after = is_after

    async def send(self, kind: str, commit: dict[str, Any]) -> Answer:
        if next(self._numbers) != self._number:
            return await super().send(kind, commit)
        parts = [op.get("name", op["op"]) for op in commit["ops"]]
        parts += [commit["then"]] if isinstance(commit["then"], str) else commit["then"]
        side = "after" if self._is_after else "before"
        self.place = f"{side} commit {self._number} ({commit['id']}: {', '.join(parts)})"
        if self._is_after:
            await super().send(kind, commit)
        raise _CrashError


class _CrashingExecutor(Executor):
    async def run(self, run: Leased) -> Succeeded | Failed:
        try:
            return await super().run(run)
        except _CrashError:
            # The supervisor ends the lease of a dead process in the same way.
            return Failed("crash_everywhere has ended its worker", after=0.0)


class _CrashingHarness(Harness):
    def __init__(self, app: Quorate, commits: _Crashing, **options: Any) -> None:
        super().__init__(app, **options)
        self._commits = commits

    def _executor(self) -> Executor:
        executor = _CrashingExecutor(self._app, replays=self._replay)
        executor.commits = self._commits
        return executor

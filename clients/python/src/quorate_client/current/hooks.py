"""Functions that run before and after each attempt, in the thread of the task's function."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from .running import current_task

log = logging.getLogger("quorate.worker")


class Hook:
    """Calls a function with as many of the offered arguments as it takes."""

    def __init__(self, function: Callable[..., Any], offered: int) -> None:
        self._function = function
        signature = inspect.signature(function)
        for count in range(offered, -1, -1):
            with contextlib.suppress(TypeError):
                signature.bind(*range(count))
                self.count = count
                return
        raise TypeError("a hook takes (), (task), or after a task also (task, error) or (task, result)")

    def __call__(self, *arguments: object) -> Any:
        return self._function(*arguments[: self.count])


@dataclass
class Hooks:
    before: list[Hook] = field(default_factory=list)
    after: list[Hook] = field(default_factory=list)

    def around(self, inner: Hooks) -> Hooks:
        if not self.before and not self.after:
            return inner
        return Hooks(self.before + inner.before, inner.after + self.after)

    def begin(self) -> None:
        """An error of a hook fails the attempt."""
        for hook in self.before:
            if inspect.isawaitable(started := hook(current_task())):
                _run(_awaited(started))

    async def begin_async(self) -> None:
        for hook in self.before:
            if inspect.isawaitable(started := hook(current_task())):
                await started

    def end(self, error: BaseException | None) -> None:
        """An error of a hook is only logged, because finished work must not run again."""
        for rest in self._ending(error):
            _run(rest)

    async def end_async(self, error: BaseException | None) -> None:
        for rest in self._ending(error):
            await rest

    def _ending(self, error: BaseException | None) -> Iterator[Any]:
        """Calls the hooks, and yields a coroutine for each one that has to be awaited."""
        for hook in self.after:
            try:
                started = hook(current_task(), error)
            except Exception:
                _log_failure()
            else:
                if inspect.isawaitable(started):
                    yield _logged(started)


def _run(coroutine: Awaitable[None]) -> None:
    """Unlike `asyncio.run`, it leaves the thread's default event loop to the function."""
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        try:
            loop.run_until_complete(coroutine)
        finally:
            loop.run_until_complete(loop.shutdown_asyncgens())


async def _awaited(started: Awaitable[Any]) -> None:
    await started


async def _logged(started: Awaitable[Any]) -> None:
    try:
        await started
    except Exception:
        _log_failure()


def _log_failure() -> None:
    log.exception("a hook after %s failed", current_task().id)

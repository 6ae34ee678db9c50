"""Where a worker runs its functions: `InProcess` here, or `pool.Pool` in child processes."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from ..app import Quorate
from ..errors import QuorateError
from ..tasks.names import find
from . import functions, signals
from .functions import Outcome
from .leased import Leased
from .placement import Placement
from .runs.executor import Executor
from .threads import Watched


class Runner(Protocol):
    shares_loop: bool
    """True if a function can block the worker's event loop."""

    async def start(self) -> None: ...

    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        """Runs one attempt, and returns when its place is free. That can be later than the report.

        A first cancellation stops the function. A second one does not wait for that.
        """

    def drain(self) -> None:
        """Has workflows and actors end their leases after the steps and messages that are running."""

    async def close(self) -> None: ...


class InProcess:
    """Runs `async def` functions in the present event loop, and others in threads."""

    shares_loop = True

    def __init__(self, app: Quorate, concurrency: int, executor: Executor | None = None) -> None:
        self._app = app
        self._executor = executor or Executor(app)
        self._threads = ThreadPoolExecutor(concurrency, thread_name_prefix="task")
        self._placement = Placement(app, can_isolate=False, has_processes=False)

    async def start(self) -> None:
        signals.reset_in_forks()

    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        if task.is_run:
            async with self._placement.turn_of(self._app.kinds[task.queue]):
                return report(await self._executor.run(task))
        async with self._placement.turn_of(find(self._app.functions, task.name)):
            await self._run_task(task, report)

    async def _run_task(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        threads = Watched(self._threads)
        try:
            outcome = await functions.run(self._app.functions, task, threads)
            if threads.is_busy and await limits_concurrency(self._app, task):
                await threads.free()
            report(outcome)
        finally:
            await threads.free()

    def drain(self) -> None:
        self._executor.drain()

    async def close(self) -> None:
        self._executor.close()
        self._threads.shutdown(wait=False, cancel_futures=True)


async def limits_concurrency(app: Quorate, task: Leased) -> bool:
    """True if the report of a timeout must wait for the end of the function, because it lets another task start."""
    try:
        queue = await app.queues.get(task.queue)
    except QuorateError:
        return True
    return bool(queue.get("concurrency") or queue.get("concurrency_per_key"))

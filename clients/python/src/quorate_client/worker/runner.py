"""Where a worker runs its functions: `InProcess` here, or `pool.Pool` in child processes."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from ..app import Quorate
from . import functions, signals
from .functions import Outcome
from .leased import Leased
from .threads import Watched


class Runner(Protocol):
    shares_loop: bool
    """True if a function can block the worker's event loop."""

    async def start(self) -> None: ...

    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        """Runs one attempt, and returns when its place is free. That can be later than the report.

        A first cancellation stops the function. A second one does not wait for that.
        """

    async def close(self) -> None: ...


class InProcess:
    """Runs `async def` functions in the present event loop, and others in threads."""

    shares_loop = True

    def __init__(self, app: Quorate, concurrency: int) -> None:
        self._app = app
        self._threads = ThreadPoolExecutor(concurrency, thread_name_prefix="task")

    async def start(self) -> None:
        signals.reset_in_forks()

    async def run(self, task: Leased, report: Callable[[Outcome], None]) -> None:
        threads = Watched(self._threads)
        try:
            report(await functions.run(self._app.functions, task, threads))
        finally:
            await threads.free()

    async def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)

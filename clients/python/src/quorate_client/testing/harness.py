"""`Harness` connects an app to a new node, and runs its worker."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future
from typing import Any

from ..app import Quorate
from ..transport.retries import Nodes
from ..worker import Worker
from ..worker.runner import InProcess
from ..worker.runs.executor import Executor
from ..worker.worker import CONCURRENCY
from .environment import BlockingEnvironment, Environment
from .node import node_in_memory

RETENTION = "365d"
"""A test reads results after it has moved the clock, often by more than the usual day."""


class Harness:
    """A context manager for `async with` and for `with`. `options` are those of `Worker`, such as `queues`.

    Inside of it, the app talks only to the test's node. With `replay`, a workflow's function starts again after each
    step, so one that is not deterministic is blocked in an ordinary test.
    """

    def __init__(self, app: Quorate, *, replay: bool = True, **options: Any) -> None:
        self._app = app
        self._replay = replay
        self._options = {"grace": 0.0, **options}

    async def __aenter__(self) -> Environment:
        self._entered_async = self._run()
        return await self._entered_async.__aenter__()

    async def __aexit__(self, *_: object) -> None:
        await self._entered_async.__aexit__(None, None, None)

    def __enter__(self) -> BlockingEnvironment:
        self._entered = self._run_in_thread()
        return self._entered.__enter__()

    def __exit__(self, *_: object) -> None:
        self._entered.__exit__(None, None, None)

    def _executor(self) -> Executor:
        return Executor(self._app, replays=self._replay)

    @contextlib.asynccontextmanager
    async def _run(self) -> AsyncIterator[Environment]:
        async with contextlib.AsyncExitStack() as stack:
            url = await asyncio.to_thread(stack.enter_context, node_in_memory())
            apps = {task.app for task in self._app.functions.values()} | {kind.app for kind in self._app.kinds.values()}
            for app in {self._app, *apps}:
                await stack.enter_async_context(_connected(app, url))
            runner = InProcess(self._app, self._options.get("concurrency", CONCURRENCY), self._executor())
            worker = Worker(self._app, **{"runner": runner, **self._options})
            for queue in (*worker.queues, *worker.kinds):
                await self._app.queues.configure(queue, retention=RETENTION)
            # The schedules must exist before the test moves the clock.
            await worker.register()
            running = asyncio.create_task(worker.run())
            try:
                yield Environment(url, worker, running)
            finally:
                worker.stop()
                await running

    @contextlib.contextmanager
    def _run_in_thread(self) -> Iterator[BlockingEnvironment]:
        started: Future[BlockingEnvironment] = Future()
        stop: Future[None] = Future()
        ended: Future[None] = Future()

        async def serve() -> None:
            async with self._run() as environment:
                started.set_result(BlockingEnvironment(environment, asyncio.get_running_loop()))
                await asyncio.wrap_future(stop)

        def run() -> None:
            try:
                ended.set_result(asyncio.run(serve()))
            except BaseException as error:
                (ended if started.done() else started).set_exception(error)

        threading.Thread(target=run, name="quorate-test", daemon=True).start()
        environment = started.result()
        try:
            yield environment
        finally:
            stop.set_result(None)
            ended.result()


@contextlib.asynccontextmanager
async def _connected(app: Quorate, url: str) -> AsyncIterator[None]:
    callers = app.caller, app.sync.caller
    addresses, saved = app.nodes, [(caller.nodes, caller.key_prefixes) for caller in callers]
    app.nodes = [url]
    for caller in callers:
        caller.nodes, caller.key_prefixes = Nodes([url]), {}
    try:
        yield
    finally:
        app.nodes = addresses
        for caller, (nodes, prefixes) in zip(callers, saved, strict=True):
            caller.nodes, caller.key_prefixes = nodes, prefixes
        await app.close()
        await app.sync.caller.io.close()

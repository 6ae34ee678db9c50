"""What a test can do with its node: move the clock, and wait until the work is done."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple

from ..scalars import SCALARS
from ..spans import Span, seconds, span_text
from ..types import Page
from ..worker import Worker

POLL_SECONDS = 0.005
PAGE = 100


class _Snapshot(NamedTuple):
    busy: list[str]
    """The tasks and schedules that have something to do now."""
    next_due: datetime | None
    versions: dict[str, int]


class Environment:
    """A node and its worker."""

    def __init__(self, url: str, worker: Worker, running: asyncio.Task[None]) -> None:
        self.url = url
        self.worker = worker
        self._app = worker.app
        self._running = running

    async def now(self) -> datetime:
        """The node's time. It runs like a real clock, plus all advances. Python's own clock does not move."""
        return await self._move(0.0)

    async def settle(self, timeout: float = 60.0) -> None:
        """Waits until no task runs or is due, also of those that tasks have sent.

        A task that waits for its countdown or for a retry is not due: see `advance`.
        """
        await self._settled(timeout)

    async def advance(self, by: Span, timeout: float = 60.0) -> None:
        """Moves the node's clock from one due time to the next, and settles at each. So no lease runs out.

        `advance("next")` takes one such step, however long it is. The clock stays if nothing will be due.
        """
        if by == "next":
            await self._settled(timeout)
            await self._move("next")
            await self._settled(timeout)
            return
        end = await self.now() + timedelta(seconds=seconds(by))
        while True:
            due = await self._settled(timeout)
            now = await self.now()
            if now >= end and (due is None or due > now):
                return
            await self._move(max((min(due or end, end) - now).total_seconds(), 0.0))

    async def _move(self, by: float | Literal["next"]) -> datetime:
        body = {"advance": by if by == "next" else span_text(by)}
        return _time((await self._app.caller.write(dict, "POST", "/admin/v1/test/clock", body))["now"])

    async def _settled(self, timeout: float) -> datetime | None:
        """Returns the next time at which something is due."""
        deadline, before = time.monotonic() + timeout, None
        # A snapshot takes several requests, so only two equal ones prove that nothing has happened in between.
        while (snapshot := await self._snapshot()).busy or snapshot != before:
            if self._running.done():
                raise RuntimeError("the worker has stopped") from self._running.exception()
            if time.monotonic() > deadline:
                raise TimeoutError(f"not settled after {timeout} s: {', '.join(snapshot.busy[:5]) or 'new tasks come'}")
            if snapshot.busy:
                await asyncio.sleep(POLL_SECONDS)
            before = snapshot
        return snapshot.next_due

    async def _snapshot(self) -> _Snapshot:
        now = await self.now()
        schedules = await _all(self._app.schedules.list, "name")
        tasks = await _all(self._app.tasks.list, "id")
        versions = {one.get("id") or one["name"]: one["version"] for one in (*schedules, *tasks)}
        # Nobody runs the other tasks.
        ours = [task for task in tasks if task["queue"] in self.worker.queues and not task.get("handed_back")]
        times = {task["id"]: _time(task["next_attempt_at"]) for task in ours if "next_attempt_at" in task}
        times |= {one["name"]: _time(one["next_run_at"]) for one in schedules if "next_run_at" in one}
        # A task that waits for a retry is `queued`, too.
        active = [task for task in ours if task["status"] in ("queued", "running") and task["id"] not in times]
        busy = [f"{task['id']} is {task['status']}" for task in active]
        busy += [f"{name} is due" for name, due in times.items() if due <= now]
        for one in schedules:
            # A schedule names its task a moment before the task exists. An old task may be deleted already.
            is_recent = "last_task_id" in one and now - _time(one["updated_at"]) < timedelta(seconds=5)
            if is_recent and one["last_task_id"] not in versions:
                busy.append(f"{one['name']} sends a task")
        return _Snapshot(busy, min(times.values(), default=None), versions)


class BlockingEnvironment:
    """The same for a test without an event loop. The worker runs in a thread."""

    def __init__(self, environment: Environment, loop: asyncio.AbstractEventLoop) -> None:
        self.url = environment.url
        self.worker = environment.worker
        self._environment = environment
        self._loop = loop

    def now(self) -> datetime:
        return asyncio.run_coroutine_threadsafe(self._environment.now(), self._loop).result()

    def settle(self, timeout: float = 60.0) -> None:
        asyncio.run_coroutine_threadsafe(self._environment.settle(timeout), self._loop).result()

    def advance(self, by: Span, timeout: float = 60.0) -> None:
        asyncio.run_coroutine_threadsafe(self._environment.advance(by, timeout), self._loop).result()


async def _all(read: Callable[..., Awaitable[Page[Any]]], key: str) -> list[Any]:
    found: list[Any] = []
    while True:
        page = await read(limit=PAGE, starting_after=found[-1][key] if found else None)
        found += page["data"]
        if not page["has_more"]:
            return found


def _time(text: str) -> datetime:
    parsed: datetime = SCALARS[datetime][1](text)
    return parsed

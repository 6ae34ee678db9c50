"""What a test can do with its node: move the clock, and wait until the work is done."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, NamedTuple

from ..actors.actor_class import ActorDef
from ..types import Page
from ..values.scalars import SCALARS
from ..values.spans import Span, seconds, span_text
from ..worker import Worker

POLL_SECONDS = 0.005
PAGE = 100

IDLE_SECONDS = 0.1
"""Time that the worker gets to finish before the node is asked."""

SLACK_SHARE = 0.01
"""`advance` goes further by at most this share of its duration, for a run that the time of its own work has delayed."""


class _Snapshot(NamedTuple):
    busy: list[str]
    """The tasks, schedules and runs that have something to do now."""
    next_due: datetime | None
    next_run_due: datetime | None
    versions: dict[str, int]


class Environment:
    """A node and its worker."""

    def __init__(self, url: str, worker: Worker, running: asyncio.Task[None]) -> None:
        self.url = url
        self.worker = worker
        self._app = worker.app
        self._running = running
        self._clock = datetime.now(timezone.utc), time.monotonic()
        """The node's last answer, and its time on the monotonic clock."""

    async def now(self) -> datetime:
        """The node's time. It runs like a real clock, plus all advances. Python's own clock does not move."""
        return await self._move(0.0)

    async def settle(self, timeout: float = 60.0) -> None:
        """Waits until no task, workflow or actor runs or is due, also of those that others have started.

        One that waits for a countdown, a timer or a retry is not due: see `advance`.
        """
        await self._settled(timeout)

    async def advance(self, by: Span, timeout: float = 60.0) -> None:
        """Moves the node's clock from one due time to the next, and settles at each. So no lease runs out.

        `advance("next")` takes one such step, however long it is. The clock stays if nothing will be due.

        The clock also runs while steps execute, so each `ctx.sleep` begins slightly late. This call makes up for that:
        `advance("7d")` completes seven consecutive sleeps of one day.
        """
        if by == "next":
            await self._settled(timeout)
            await self._settled(timeout, after="next")
            return
        span = seconds(by)
        snapshot, now = await self._settled(timeout)
        began, end = time.monotonic(), now + timedelta(seconds=span)
        while True:
            # The clock also runs while the worker works. Seven sleeps of a day must still end within a week.
            slack = timedelta(seconds=min(time.monotonic() - began, span * SLACK_SHARE))
            run_due = snapshot.next_run_due
            last = run_due if run_due is not None and end < run_due <= end + slack else end
            if now >= last:
                return
            step = min(snapshot.next_due or last, last) - self._estimated_now()
            snapshot, now = await self._settled(timeout, after=max(step.total_seconds(), 0.0))

    async def _move(self, by: float | Literal["next"]) -> datetime:
        """The node answers when it has woken all that is due, and has delivered all messages."""
        body = {"advance": by if by == "next" else span_text(by)}
        now = _time((await self._app.caller.write(dict, "POST", "/admin/v1/test/clock", body))["now"])
        self._clock = now, time.monotonic()
        return now

    def _estimated_now(self) -> datetime:
        now, read_at = self._clock
        return now + timedelta(seconds=time.monotonic() - read_at)

    async def _settled(self, timeout: float, after: float | Literal["next"] = 0.0) -> tuple[_Snapshot, datetime]:
        """Moves the clock. Returns a snapshot in which nothing is busy, and its time."""
        deadline, before = time.monotonic() + timeout, None
        await self._move(after)
        while True:
            await self.worker.wait_until_idle(IDLE_SECONDS)
            now = self._estimated_now()
            snapshot = await self._snapshot(now)
            # A snapshot takes several requests, so only two equal ones prove that nothing has happened in between.
            if not snapshot.busy and snapshot == before:
                return snapshot, now
            if self._running.done():
                raise RuntimeError("the worker has stopped") from self._running.exception()
            if time.monotonic() > deadline:
                raise TimeoutError(f"not settled after {timeout} s: {', '.join(snapshot.busy[:5]) or 'new tasks come'}")
            await (asyncio.sleep(POLL_SECONDS) if snapshot.busy else self._move(0.0))
            before = snapshot

    async def _snapshot(self, now: datetime) -> _Snapshot:
        schedules, tasks, runs = await asyncio.gather(
            _all(self._app.schedules.list, "name"), _all(self._app.tasks.list, "id"), self._runs()
        )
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
        run_times = []
        for run in runs:
            versions[run["id"]] = run["version"]
            due = min((_time(run[name]) for name in ("due_at", "next_attempt_at") if name in run), default=None)
            if run["status"] == "running" or (run["status"] == "queued" and "next_attempt_at" not in run):
                busy.append(f"{run['id']} is {run['status']}")
            elif due is not None and run["status"] in ("queued", "waiting"):
                run_times.append(due)
                busy += [f"{run['id']} is due"] if due <= now else []
        return _Snapshot(busy, min([*times.values(), *run_times], default=None), min(run_times, default=None), versions)

    async def _runs(self) -> list[Any]:
        """The workflows and actors that the worker can execute."""
        app = self._app
        lists = {
            app.runs.actors if isinstance(app.kinds[kind], ActorDef) else app.runs.workflows
            for kind in self.worker.kinds
        }
        runs = [run for read in lists for run in await _all(read, "id")]
        ours = [run for run in runs if run["kind"] in self.worker.kinds]
        return [run for run in ours if (run["code_version"] or 0) <= self._app.kinds[run["kind"]].version]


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

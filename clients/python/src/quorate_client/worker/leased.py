"""Tasks that this worker has leased, and how many more it should lease.

A worker prefetches as many tasks as it can finish in 0.25 seconds, and fewer while the cluster is slow. Its death costs
each leased task an attempt, because the cluster cannot tell which ones had started. So it does not prefetch from a
queue that has a function with `retries=0`, or whose last leased tasks include one on its last attempt.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

AHEAD_SECONDS = 0.25
"""The worker leases as many tasks in advance as it finishes in this time."""

HELD_MAX = 2000

OUTAGE_SECONDS = 24 * 3600.0
"""Time for which a worker repeats a report. Leases begin again after an outage, so a late report still counts."""

SETTLED_SECONDS = 1.0
"""The worker holds in advance at most as many tasks as the cluster has taken back in this time."""


@dataclass(eq=False)
class Leased:
    """A task that other workers do not get until `until`."""

    id: str
    queue: str
    payload: Any
    attempt: int
    token: str
    until: float
    """The end of the lease on the monotonic clock. It may be later."""
    run: asyncio.Task[None] | None = None
    """Runs its function."""
    is_done: bool = False
    """True when its outcome is being reported."""
    is_given_back: bool = False
    """True if its result is of no use: the lease is lost, or the worker stops."""
    attempts_max: int | None = None
    """The lease of a task has it. The worker sets that of a run."""
    priority: int = 0
    scheduled_for: str | None = None
    is_run: bool = field(init=False)
    """True for a workflow or an actor. Its `queue` is its kind."""
    names_a_function: bool = field(init=False)
    name: str = field(init=False)
    """The name of its function. That of a run is the beginning of its id, such as `w:fulfil`."""

    @property
    def attempts_left(self) -> int:
        """Includes the present attempt."""
        return 1 if self.attempts_max is None else self.attempts_max - self.attempt + 1

    def __post_init__(self) -> None:
        named = self.payload.get("task") if isinstance(self.payload, dict) else "unnamed"
        self.is_run = self.id.startswith(("w:", "a:"))
        self.names_a_function = isinstance(self.payload, dict) and isinstance(named, str)
        self.name = self.id[: 2 + len(self.queue)] if self.is_run else str(named)


class Holdings:
    """All leased tasks of a worker: waiting, running, or with a result on its way."""

    def __init__(self, concurrency: int) -> None:
        self.concurrency = concurrency
        self._tasks: dict[str, Leased] = {}
        self.stopping: set[Leased] = set()
        """Tasks whose leases are lost while their functions still run. They count against their queues' limits."""
        self._changed = asyncio.Event()
        self._mean_seconds = float("inf")
        self._is_stalled = False
        self._removed_at: collections.deque[float] = collections.deque(maxlen=HELD_MAX)

    def __len__(self) -> int:
        return len(self._tasks)

    def __iter__(self) -> Iterator[Leased]:
        return iter(list(self._tasks.values()))

    def add(self, task: Leased) -> None:
        self._tasks[task.token] = task

    def remove(self, task: Leased) -> None:
        if self._tasks.pop(task.token, None):
            self._removed_at.append(time.monotonic())
        self._changed.set()

    def took(self, seconds: float) -> None:
        """A function ran for this long."""
        mean = self._mean_seconds
        self._mean_seconds = seconds if mean == float("inf") else mean + 0.1 * (seconds - mean)
        self._is_stalled = False

    def stalled(self, seconds: float) -> None:
        """A task has waited this long for a place. No task is leased in advance until one has ended."""
        self._mean_seconds = max(self._mean_seconds, seconds)
        self._is_stalled = True

    def room(self) -> int:
        """The number of further tasks to lease. Slow tasks are not leased before they can start."""
        ahead = 0 if self._is_stalled else int(self.concurrency * AHEAD_SECONDS / max(self._mean_seconds, 1e-6))
        return min(self.concurrency + ahead, HELD_MAX) - len(self._tasks)

    def room_at_pace_of_cluster(self) -> int:
        """Like `room`, but a slow cluster gets no more results than it takes before their leases end."""
        since = time.monotonic() - SETTLED_SECONDS
        while self._removed_at and self._removed_at[0] < since:
            self._removed_at.popleft()
        return min(self.room(), self.concurrency + len(self._removed_at) - len(self._tasks))

    async def wait_until_empty(self, timeout: float) -> None:
        end = time.monotonic() + timeout
        while self._tasks and (left := end - time.monotonic()) > 0:
            await self.wait_for_change(left)

    def notify(self) -> None:
        """Wakes all that wait."""
        self._changed.set()

    async def wait_for_change(self, timeout: float | None = None) -> None:
        """Waits until a task is removed, at most for `timeout` seconds."""
        self._changed.clear()
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._changed.wait(), timeout)

"""`Priorities` gives a worker's places to the queue whose waiting tasks have the highest priority."""

from __future__ import annotations

import time

from .leased import Leased

LOOK_SECONDS = 1.0
"""A queue that must wait for others leases one task after this time, to learn if a more urgent one has come."""


class Priorities:
    """A queue gives out its tasks by priority. So none of those that wait there is above the last one of a lease."""

    def __init__(self) -> None:
        self._backlogs: dict[str, tuple[int, float]] = {}
        """For each queue that may have more tasks: their highest priority, and the time of the last lease."""

    def leased(self, queue: str, tasks: list[Leased], asked: int) -> None:
        if len(tasks) == asked:
            self._backlogs[queue] = min(task.priority for task in tasks), time.monotonic()
        else:
            self.forget(queue)

    def forget(self, queue: str) -> None:
        self._backlogs.pop(queue, None)

    def highest_beside(self, queue: str) -> int:
        """The highest priority that waits in the other queues."""
        return max((priority for other, (priority, _) in self._backlogs.items() if other != queue), default=0)

    def pause(self, queue: str) -> float | None:
        """Seconds until a queue that must wait for others may lease one task. `None` if it need not wait."""
        if (backlog := self._backlogs.get(queue)) is None or backlog[0] >= self.highest_beside(queue):
            return None
        return max(backlog[1] + LOOK_SECONDS - time.monotonic(), 0.0)

    def holds_up_others(self, queue: str) -> bool:
        own = self._backlogs.get(queue)
        return own is not None and any(priority < own[0] for priority, _ in self._backlogs.values())

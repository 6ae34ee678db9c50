"""Warns about a task that waits for a subtask which does not start.

Freeing the slot of a waiting task would start every parent task of a backlog before the first subtask.
"""

from __future__ import annotations

import logging
import math
import time

from ..current.running import running
from ..types import TaskInfo

log = logging.getLogger("quorate.worker")

TIMEOUT_SECONDS = 5.0
"""Time for which a task may wait for the start of a subtask without a warning."""

REPEAT_SECONDS = 60.0
"""A process warns at most once in this time."""

_warned_at = -math.inf


def is_in_task() -> bool:
    return running.get(None) is not None


def warn_if_queued(subtask: TaskInfo, since: float) -> None:
    """`since` is the beginning of the wait on the monotonic clock."""
    global _warned_at
    task, now = running.get(None), time.monotonic()
    is_due = subtask["status"] == "queued" and "next_attempt_at" not in subtask
    if task is None or not is_due or now - since < TIMEOUT_SECONDS or now - _warned_at < REPEAT_SECONDS:
        return
    _warned_at = now
    log.warning(
        "`%s` has waited %.0f s for its subtask %s, which has not started. A task keeps its place while it waits, so "
        "such tasks can fill all places and wait for ever. Use a workflow, or give the subtasks a queue and a worker "
        "of their own",
        task.name,
        now - since,
        subtask["id"],
    )

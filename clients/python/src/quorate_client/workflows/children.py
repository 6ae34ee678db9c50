"""Stops the children of a workflow that has failed, and finds out when none of them can take effect any more.

The journal does not tell that. A cancelled task has ended at once, but its function runs until its worker notices.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from ..durable.kinds import path_of
from ..durable.large import read_journal
from ..durable.types import Entry
from ..durable.values import time_of
from ..errors import ConflictError, NotFoundError, Retry, VersionMismatchError
from ..transport.http import Caller
from .markers import CHILDREN

GRACE_SECONDS = 10.0
"""Time that a running task gets to finish, before it is cancelled."""

NOTICE_SECONDS = 30.0
"""Time in which a worker notices that a task or a run was cancelled, however long its lease is."""

STOP_SECONDS = 3.0
"""Time in which a worker ends a function that it has to stop."""

CREATION_SECONDS = 60.0
"""A child that is missing for longer was deleted, and is not still on its way."""

POLLS = (0.02, 0.05, 0.1, 0.2)
"""Pauses within one attempt. Most children stop during them."""

PAUSE_MAX = 600.0

_ENDED = ("succeeded", "failed", "cancelled")


@dataclass(frozen=True)
class Children:
    caller: Caller
    kind: str
    key: str
    names: Collection[str]
    """The entries of the children. The journal may lack the latest ones for a moment."""
    clock: Callable[[], datetime]
    lease: float
    """The lease of this worker, in seconds. A child's worker that is cut off is taken to stop after as long."""

    @property
    def _stop_seconds(self) -> float:
        return max(self.lease, NOTICE_SECONDS) + STOP_SECONDS

    async def have_stopped(self) -> None:
        """Raises `Retry` with the reason while a child may still take effect."""
        for pause in (*POLLS, None):
            entries = await read_journal(self.caller, self.kind, self.key, [])
            waited = max(
                (self._age(one["started_at"]) for one in entries if one["name"].startswith(CHILDREN)), default=0
            )
            missing = set(self.names) - {entry["name"] for entry in entries}
            reason = (
                f"`{min(missing)}` is about to start"
                if missing
                else await self._active(self.kind, self.key, entries, waited)
            )
            if reason is None:
                return
            if pause is not None:
                await asyncio.sleep(pause)
        raise Retry(f"the on_failure functions wait, because {reason}", after=min(max(waited / 8, 0.5), PAUSE_MAX))

    async def _active(self, kind: str, key: str, entries: list[Entry], waited: float) -> str | None:
        """Looks at all children of a run, because it cancels tasks on its way."""
        reasons = await asyncio.gather(
            *[self._of_child(f"w:{kind}:{key}", one, waited) for one in entries if "child" in one]
        )
        return next(filter(None, reasons), None)

    async def _of_child(self, parent: str, entry: Entry, waited: float) -> str | None:
        child: dict[str, Any] = entry["child"]
        # A child of `ctx.send` has no value, and outlives its parent.
        if entry["status"] == "done" and ("task" in child or "value" not in entry):
            return None
        try:
            if "task" in child:
                return await self._of_task(child["task"], waited)
            return await self._of_workflow(parent, child["workflow"]["kind"], child["workflow"]["key"], waited)
        except NotFoundError:
            has_reported = "value" in entry or "error" in entry
            is_new = not has_reported and self._age(entry["started_at"]) < CREATION_SECONDS
            return f"`{entry['name']}` is about to start" if is_new else None

    async def _of_workflow(self, parent: str, kind: str, key: str, waited: float) -> str | None:
        run = await self.caller.read(dict[str, Any], path_of("workflows", kind, key))
        if run.get("parent", {}).get("id") != parent:
            return None
        if run["status"] not in _ENDED:
            return f"the workflow {kind}/{key} is {run['status']}"
        if "by force" in str(run.get("error")) and self._age(run["updated_at"]) < self._stop_seconds:
            return f"a step of the workflow {kind}/{key} may still run"
        return await self._active(kind, key, await read_journal(self.caller, kind, key, []), waited)

    async def _of_task(self, task_id: str, waited: float) -> str | None:
        path = path_of("tasks", task_id)
        task = await self.caller.read(dict[str, Any], path)
        if task["status"] not in _ENDED and (task["status"] != "running" or waited >= GRACE_SECONDS):
            with contextlib.suppress(ConflictError, VersionMismatchError):
                task = await self.caller.write(dict[str, Any], "POST", f"{path}/cancel", if_version=task["version"])
        if task["status"] not in _ENDED:
            return f"the task {task_id} is {task['status']}"
        ended_at = task.get("last_attempt", {}).get("ended_at")
        if ended_at and self._age(ended_at) < self._time_to_stop(task, ended_at):
            return f"the function of the task {task_id} may still run"
        return None

    def _time_to_stop(self, task: dict[str, Any], ended_at: str) -> float:
        """The time for which a function can outlast the end of its attempt."""
        if task["status"] == "succeeded":
            return -float("inf")
        is_late = "deadline_at" in task and time_of(task["deadline_at"]) <= time_of(ended_at)
        if is_late or (task["status"] == "cancelled" and ended_at == task["updated_at"]):
            return self._stop_seconds
        error = task.get("last_error", "")
        return STOP_SECONDS if "took longer than" in error or "lease" in error else -float("inf")

    def _age(self, time: str) -> float:
        return (self.clock() - time_of(time)).total_seconds()

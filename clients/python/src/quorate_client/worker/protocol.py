"""The requests of a worker to the cluster."""

from __future__ import annotations

import contextlib
import time
from typing import TypedDict, cast

from typing_extensions import NotRequired

from ..errors import ConflictError, NotFoundError
from ..transport.http import Caller, decode, encode
from ..transport.long_poll import LongPoll
from ..types import LeasedTask, TaskInfo
from ..values.spans import span_text, time_left
from .leased import OUTAGE_SECONDS, Leased
from .runs.commits import shortened
from .runs.protocol import HAND_BACK_SECONDS, RunProtocol

REASON_BYTES_MAX = 255

HOOKS_SECONDS = 5.0
"""Time for which a task waits until the cluster has its hooks. Then it is handed back."""


class Completed(TypedDict):
    """The answer for one completed task. A refused one has a `code`."""

    id: str
    status: NotRequired[str]
    code: NotRequired[str]
    detail: NotRequired[str]


class Protocol:
    def __init__(self, caller: Caller, worker: str, lease: float) -> None:
        self._caller = caller
        self._worker = worker
        self.lease_seconds = lease
        self.runs = RunProtocol(caller, worker, lease)

    async def lease(
        self, queue: str, *, max_tasks: int, wait: float, suffix: str = "", poll: LongPoll | None = None
    ) -> list[Leased]:
        """Waits for a first task. `suffix` follows the name of the worker.

        Without an idempotency key, tasks return to the queue at once if this worker is gone when they are leased.
        """
        asked_at = time.monotonic()
        body = {
            "worker": self._worker + suffix,
            "max": min(max_tasks, 1000),
            "wait": span_text(wait),
            "lease": span_text(self.lease_seconds),
        }
        response = await self._caller.request(
            "POST", f"/v1/queues/{queue}/lease", content=encode(body), wait=wait, queue=queue, poll=poll
        )
        return [_leased(task, queue, asked_at + self.lease_seconds) for task in decode(response.content)["tasks"]]

    async def complete(self, queue: str, results: list[bytes]) -> list[Completed]:
        """`results` are made by `completion`. A task may be completed again with the same token."""
        content = b'{"tasks":[' + b",".join(results) + b"]}"
        path = f"/v1/queues/{queue}/complete"
        response = await self._caller.request(
            "POST", path, content=content, timeout=OUTAGE_SECONDS, queue=queue, holds_lease=True
        )
        return cast("list[Completed]", response.json()["tasks"])

    async def fail(self, task: Leased, error: str, *, retry: bool, after: float | None = None) -> TaskInfo:
        body = {"lease_token": task.token, "error": shortened(error), "retry": retry}
        if after is not None:
            body["delay"] = span_text(time_left(after))
        return await self._change(task, "fail", body)

    async def release(self, task: Leased) -> None:
        if task.is_run:
            return await self.runs.release(task)
        # The lease is gone if the task was cancelled, or if the answer to an earlier attempt was lost.
        with contextlib.suppress(ConflictError, NotFoundError):
            await self._change(task, "release", {"lease_token": task.token})

    async def hand_back(self, task: Leased, reason: str) -> None:
        """Releases a task that this worker cannot run. The queue shows the reason, and pauses the task."""
        if task.is_run:
            return await self.runs.release(task, pause=HAND_BACK_SECONDS)
        body = {"lease_token": task.token, "reason": shortened(reason, REASON_BYTES_MAX)}
        with contextlib.suppress(ConflictError, NotFoundError):
            await self._change(task, "release", body)

    async def extend(self, task: Leased) -> None:
        if task.is_run:
            return await self.runs.extend(task)
        asked_at = time.monotonic()
        body = {"lease_token": task.token, "lease": span_text(self.lease_seconds)}
        await self._change(task, "extend", body, timeout=max(task.until - asked_at, 1.0))
        task.until = asked_at + self.lease_seconds

    async def set_hooks(self, task: Leased, names: dict[str, list[str]]) -> None:
        body = {"lease_token": task.token, "lease": span_text(self.lease_seconds), "hooks": names}
        await self._change(task, "extend", body, timeout=HOOKS_SECONDS)

    async def _change(self, task: Leased, action: str, body: object, timeout: float = OUTAGE_SECONDS) -> TaskInfo:
        path = f"/v1/tasks/{task.id}/{action}"
        response = await self._caller.request(
            "POST", path, content=encode(body), timeout=timeout, queue=task.queue, holds_lease=True
        )
        return cast(TaskInfo, response.json())


def completion(task: Leased, result: bytes) -> bytes:
    """A completed task as the API reads it. `result` is JSON already."""
    return b'{"id":"%b","lease_token":"%b","result":%b}' % (task.id.encode(), task.token.encode(), result)


def _leased(task: LeasedTask, queue: str, until: float) -> Leased:
    fields = task["id"], queue, task["payload"], task["attempt"], task["lease_token"], until
    priority, scheduled_for = task.get("priority", 0), task.get("scheduled_for")
    return Leased(*fields, attempts_max=task.get("attempts_max"), priority=priority, scheduled_for=scheduled_for)

"""`DeclaredRetries` applies the `retries` of a function to tasks from programs that do not have its declaration."""

from __future__ import annotations

import contextlib

from ..app import Quorate
from ..errors import QuorateError
from ..tasks.task import OWN_RETRIES, Task
from .leased import Leased

ATTEMPTS_DEFAULT = 10


class DeclaredRetries:
    """Such a task arrives with the default number of attempts of its queue."""

    def __init__(self, app: Quorate) -> None:
        self._app = app
        self._defaults: dict[str, int] = {}
        self._is_needed = any(task.options.get("retries") is not None for task in app.functions.values())

    async def read_default(self, queue: str) -> None:
        """Asks the cluster until it has answered once. The lease request that follows logs the errors."""
        if queue not in self._defaults and self._is_needed:
            with contextlib.suppress(QuorateError):
                retry = (await self._app.queues.get(queue))["retry"]
                self._defaults[queue] = retry.get("attempts_max") or ATTEMPTS_DEFAULT

    def limit(self, task: Leased, function: Task[..., object, object]) -> None:
        """Lowers the `attempts_max` of the task."""
        retries, given = function.options.get("retries"), task.attempts_max
        if retries is None or given is None or given <= retries + 1 or OWN_RETRIES in task.payload:
            return
        if given in (ATTEMPTS_DEFAULT, self._defaults.get(task.queue)):
            task.attempts_max = retries + 1

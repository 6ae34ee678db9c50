"""`HookNames` makes sure that the cluster knows the hooks of a task before its function starts."""

from __future__ import annotations

from typing import Any

from ..tasks.task import HOOKS, Task
from .leased import Leased
from .protocol import Protocol


class HookNames:
    """Names the hooks of a task to the cluster, if the program that has sent the task did not know them."""

    def __init__(self, protocol: Protocol) -> None:
        self._protocol = protocol
        self._is_supported = False
        """True once the cluster has accepted hooks. An older node would ignore those in a payload."""

    async def send(self, task: Leased, function: Task[..., Any, Any]) -> None:
        if not self._is_supported or _listed(task.payload.get(HOOKS)) != function.hook_names:
            await self._protocol.set_hooks(task, function.hook_names)
            self._is_supported = True


def _listed(hooks: Any) -> Any:
    """The cluster adds an empty list for a status without hooks."""
    return {status: names for status, names in hooks.items() if names} if isinstance(hooks, dict) else None

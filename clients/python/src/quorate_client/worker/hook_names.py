"""Makes sure that the cluster knows the hooks of a task before its function starts."""

from __future__ import annotations

from typing import Any

from ..tasks.hooked import HOOKS
from ..tasks.task import Task
from .leased import Leased
from .protocol import Protocol


async def send(protocol: Protocol, task: Leased, function: Task[..., Any, Any]) -> None:
    """Names the hooks of a task to the cluster, if the program that has sent the task did not know them."""
    if _listed(task.payload.get(HOOKS)) != function.hook_names:
        await protocol.set_hooks(task, function.hook_names)


def _listed(hooks: Any) -> Any:
    """The cluster adds an empty list for a status without hooks."""
    return {status: names for status, names in hooks.items() if names} if isinstance(hooks, dict) else None

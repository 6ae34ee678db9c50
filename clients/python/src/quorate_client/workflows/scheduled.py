"""The function of the task with which a schedule starts a workflow."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from ..current.running import current_task
from .definition import WorkflowDef


def starter_of(workflow: WorkflowDef[..., Any]) -> Callable[[], Coroutine[Any, Any, str]]:
    """Raises `TypeError` if the workflow needs arguments."""
    try:
        workflow.parameters.check((), {})
    except TypeError as error:
        raise TypeError(f"a schedule starts the workflow `{workflow.name}` without arguments: {error}") from None

    async def start() -> str:
        # Each attempt of the task has the same key, so one time of the schedule has one run.
        key = current_task().id.rpartition(".")[2]
        await workflow.with_options(key=key, reuse=False).start()
        return key

    start.__module__ = workflow.module
    return start

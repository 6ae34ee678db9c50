"""The function of the task with which a schedule starts a workflow."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from ..current.running import current_task
from ..durable.lists import Runs
from ..durable.types import WorkflowInfo
from ..values.keys import resource_name
from .definition import WorkflowDef


def starter_of(workflow: WorkflowDef[..., Any]) -> Callable[[], Coroutine[Any, Any, str]]:
    """Raises `TypeError` if the workflow needs arguments."""
    try:
        workflow.parameters.check((), {})
    except TypeError as error:
        raise TypeError(f"a schedule starts the workflow `{workflow.name}` without arguments: {error}") from None

    async def start() -> str:
        task_id = current_task().id
        # Each attempt of the task has the same key, so one time of the schedule has one run.
        key = task_id.rpartition(".")[2]
        # The cluster runs one task with this unique key at a time, so no run can begin between the check and the start.
        if unique_key := (await workflow.app.tasks.get(task_id)).get("unique_key"):
            prefix = f"{resource_name(unique_key)}:"
            if open_key := await _open_run(workflow, prefix):
                return open_key
            key = prefix + key
        await workflow.with_options(key=key, reuse=False).start()
        return key

    start.__module__ = workflow.module
    return start


async def _open_run(workflow: WorkflowDef[..., Any], prefix: str) -> str | None:
    """The key of the open run that has this prefix. Only the newest one of a lane can be open."""
    for lane in workflow.lanes:
        newest = await _newest_run(workflow, lane, prefix)
        if newest is not None and newest["status"] not in ("succeeded", "failed", "cancelled"):
            return newest["key"]
    return None


async def _newest_run(workflow: WorkflowDef[..., Any], lane: str, prefix: str) -> WorkflowInfo | None:
    runs: Runs = workflow.app.runs
    after = None
    while True:
        page = await runs.workflows(kind=lane, starting_after=after)
        found = next((run for run in page["data"] if run["key"].startswith(prefix)), None)
        if found is not None or not page["has_more"]:
            return found
        after = page["data"][-1]["id"]

"""Remembers the declarations of tasks, so that a worker knows what a deploy has changed.

Each module with tasks has a document. It has the queues, the rate and the schedules of each task, and the queues that
the task had before. The module tells a task from one with the same name in another program.
"""

from __future__ import annotations

import collections
import contextlib
import logging
import sys
import time
from pathlib import Path
from typing import Any, cast

from typing_extensions import TypedDict

from ..app import Quorate
from ..consumer import DECLARATIONS
from ..errors import NotFoundError, VersionMismatchError
from ..tasks.task import Task
from ..values.keys import resource_name

log = logging.getLogger("quorate.worker")

FORMER_SECONDS = 7 * 86400
"""A former queue is forgotten after this time, once it is empty. Until then, old code may still send tasks there."""


class Declaration(TypedDict):
    queues: list[str]
    """The first one is the task's own, and has the rate. The others are those of its schedules."""
    rate: float | None
    schedules: list[str]
    former: dict[str, int]
    """Queues that it no longer names, each with the time of that change in seconds since the epoch."""


async def register(app: Quorate) -> set[str]:
    """Stores the declarations, and removes the rates that they no longer have. Returns the former queues."""
    modules: dict[str, list[Task[..., Any, Any]]] = collections.defaultdict(list)
    for task in app.functions.values():
        modules[_module_of(task)].append(task)
    former: set[str] = set()
    for module, tasks in modules.items():
        former |= await _register_module(app, resource_name(module), tasks)
    return former - app.declared_queues()


async def _register_module(app: Quorate, module: str, tasks: list[Task[..., Any, Any]]) -> set[str]:
    while True:
        try:
            found, version = await app.documents.get_with_version(DECLARATIONS, module)
        except NotFoundError:
            found, version = {}, 0
        stored = cast("dict[str, Declaration]", found)
        declared = {task.name: await _follow(app, task, stored.get(task.name)) for task in tasks}
        # Another worker may have started at the same time.
        with contextlib.suppress(VersionMismatchError):
            if stored | declared != stored:
                await app.documents.put(DECLARATIONS, module, cast(Any, stored | declared), if_version=version)
            return {queue for declaration in declared.values() for queue in declaration["former"]}


async def _follow(app: Quorate, task: Task[..., Any, Any], before: Declaration | None) -> Declaration:
    """The present declaration of a task. It undoes what the one `before` has left in the cluster."""
    bodies = {name: schedule.body["task"] for name, schedule in app.declared_schedules.items()}
    schedules = {name: body["queue"] for name, body in bodies.items() if body["payload"]["task"] == task.name}
    queues = [task.queue, *sorted(set(schedules.values()) - {task.queue})]
    declaration = Declaration(queues=queues, rate=task.rate, schedules=sorted(schedules), former={})
    if before is None:
        return declaration
    if before["rate"] is not None and task.queue not in app.rates and before["queues"][0] not in app.rates:
        await _remove_rate(app, before["queues"][0], before["rate"])
    for name in before["schedules"]:
        if name not in bodies and await _is_left_over(app, name, task.name):
            declaration["schedules"].append(name)
            log.warning("the schedule `%s` is no longer in the code, but runs until you delete it", name)
    now = int(time.time())
    for queue, since in (before["former"] | dict.fromkeys(before["queues"], now)).items():
        if queue not in queues and (now - since < FORMER_SECONDS or await _has_tasks(app, queue)):
            declaration["former"][queue] = since
    return declaration


async def _remove_rate(app: Quorate, queue: str, declared: float) -> None:
    """A rate that an operator has set meanwhile stays."""
    rate = (await app.queues.get(queue)).get("rate_per_second")
    if rate is not None and abs(rate - declared) <= declared * 1e-9:
        await app.queues.configure(queue, rate_per_second=None)
        log.info("the queue `%s` has no rate any more, because no task declares one", queue)


async def _is_left_over(app: Quorate, schedule: str, task_name: str) -> bool:
    try:
        found: Any = await app.schedules.get(schedule)
    except NotFoundError:
        return False
    payload = found["task"]["payload"]
    return isinstance(payload, dict) and payload.get("task") == task_name


async def _has_tasks(app: Quorate, queue: str) -> bool:
    counts = (await app.queues.get(queue)).get("counts")
    return counts is None or counts["scheduled"] + counts["queued"] + counts["running"] > 0


def _module_of(task: Task[..., Any, Any]) -> str:
    if task.__module__ != "__main__":
        return str(task.__module__)
    return Path(getattr(sys.modules["__main__"], "__file__", "__main__")).stem

"""Keeps schedules in step with the code if the token does not cover the documents of `declarations`.

The scope of a queue covers its schedules. So such a worker marks each schedule with the place of its declaration, and
the next version finds the marks in the lists of its queues. A schedule without a mark is never deleted here.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Collection
from fnmatch import fnmatchcase
from typing import Any, TypedDict, cast

from ..app import Quorate
from ..errors import NotAllowedError, NotFoundError
from ..tasks.schedule import Schedule
from ..types import Page, ScheduleInfo
from . import program, scopes

log = logging.getLogger("quorate.worker")

MARK = "$declared"
"""A member of the payload of a schedule's task."""

NEIGHBOURS_MAX = 8


class Mark(TypedDict):
    module: str
    """The module of the task."""
    declared_in: str
    """The module that declares the schedule."""
    neighbours: list[str]
    """Other tasks of the module, as `QUEUE/NAME`. They identify the program after the task has left it."""


def marked(app: Quorate, schedule: Schedule, body: dict[str, Any]) -> dict[str, Any]:
    """The body of a schedule's request, with its mark."""
    function = app.functions.get(schedule.task_name)
    module = program.module_name(schedule.module if function is None else str(function.__module__))
    others = [task for task in program.modules(app).get(module, []) if task is not function]
    declared_in = program.module_name(schedule.module)
    mark = Mark(module=module, declared_in=declared_in, neighbours=sorted(_places(others))[:NEIGHBOURS_MAX])
    return body | {"task": body["task"] | {"payload": body["task"]["payload"] | {MARK: mark}}}


def is_own(app: Quorate, schedule: ScheduleInfo) -> bool:
    """True if the marked module still has the task or a neighbour, or if the app has its queue.

    Without a mark, it is enough that the app has the task.
    """
    task: Any = schedule["task"]
    name = task["payload"].get("task") if isinstance(task["payload"], dict) else None
    mark = _mark_of(schedule)
    if mark is None:
        return str(name) in app.functions
    tasks = program.modules(app).get(mark["module"])
    if tasks is None:
        return False
    has_task = any(one.name == name for one in tasks)
    has_neighbour = not _places(tasks).isdisjoint(mark["neighbours"])
    return has_task or has_neighbour or program.is_named_queue(app, task["queue"])


async def delete_dropped(app: Quorate, only_queues: Collection[str] | None) -> None:
    """Deletes the schedules that have left the code. With `only_queues`, those of other queues stay."""
    for queue in await _queues(app) if only_queues is None else only_queues:
        for schedule in await _schedules_of(app, queue):
            name = schedule["name"]
            mark = _mark_of(schedule)
            if mark is None or name in app.declared_schedules:
                continue
            if program.is_imported(mark["declared_in"]) and is_own(app, schedule):
                with contextlib.suppress(NotFoundError):
                    await app.schedules.delete(name)
                    log.warning("the schedule `%s` is deleted, because it is no longer in the code", name)


async def _queues(app: Quorate) -> Collection[str | None]:
    """The queues in which an earlier version may have left a schedule. `None` stands for all queues."""
    of_app = app.declared_queues() | {kind.name for kind in app.kinds.values()}
    of_token = await scopes.of_token(app)
    if not of_token:
        return of_app
    patterns = {scope.removeprefix("queues:") for scope in of_token if scope.startswith("queues:")}
    if "*" in patterns:
        return [None]
    # The node would refuse a queue outside the scopes, and write that to its audit log.
    covered = {queue for queue in of_app if any(fnmatchcase(queue, pattern) for pattern in patterns)}
    return covered | {pattern for pattern in patterns if not pattern.endswith("*")}


async def _schedules_of(app: Quorate, queue: str | None) -> list[ScheduleInfo]:
    found: list[ScheduleInfo] = []
    with contextlib.suppress(NotAllowedError):
        while True:
            params = {"queue": queue, "limit": 100, "starting_after": found[-1]["name"] if found else None}
            page = await app.caller.read(Page[ScheduleInfo], "/v1/schedules", params)
            found += page["data"]
            if not page["has_more"]:
                break
    return found


def _mark_of(schedule: ScheduleInfo) -> Mark | None:
    payload = schedule["task"]["payload"]
    mark = payload.get(MARK) if isinstance(payload, dict) else None
    return cast(Mark, mark) if isinstance(mark, dict) and mark.keys() >= Mark.__annotations__.keys() else None


def _places(tasks: program.Tasks) -> set[str]:
    return {f"{task.queue}/{task.name}" for task in tasks}

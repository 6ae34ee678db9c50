"""Remembers the declarations of tasks, so that a worker knows what a deploy has changed.

Each module with tasks has a document. It has the queues, the rate and the schedules of each task, and the queues that
the task had before. The module tells a task from one with the same name in another program. Programs may also have
modules with the same name, so a worker replaces or deletes a schedule only if `_is_own` finds that it is its own.
If the token does not cover the documents, `schedule_marks` does that for the schedules.
"""

from __future__ import annotations

import contextlib
import logging
import time
import uuid
from collections.abc import Collection
from typing import Any, cast

from typing_extensions import NotRequired, TypedDict

from ..app import Quorate
from ..consumer import DECLARATIONS
from ..errors import DeclarationError, NotAllowedError, NotFoundError, VersionMismatchError
from ..tasks.task import Task
from ..values.keys import resource_name
from . import rates, schedule_marks
from .program import Tasks, is_imported, is_named_queue, module_name, modules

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
    declared_in: NotRequired[dict[str, str]]
    """The module that declares each schedule."""
    program: NotRequired[str]
    """A random id. The tasks of a module pass it on to the tasks that later deploys add."""


Declarations = dict[str, Declaration]


async def check_schedules(app: Quorate) -> None:
    """Raises `DeclarationError` if a schedule of the app would replace that of another program."""
    for name, schedule in app.declared_schedules.items():
        # A token with scopes cannot change the schedules of other queues.
        with contextlib.suppress(NotFoundError, NotAllowedError):
            task, queue = await _target_of(app, name)
            # The function may have moved to another module.
            has_same_queue = queue == schedule.queue and (task in app.functions or is_named_queue(app, queue))
            if not (has_same_queue or await _has_declared(app, name, task, queue)):
                raise DeclarationError(
                    f"the schedule `{name}` belongs to another program, and sends `{task}` to the queue `{queue}`; "
                    "give yours another name=, or delete that one"
                )


async def register(app: Quorate, only_queues: Collection[str] | None) -> set[str]:
    """Stores the declarations, and removes the rates and schedules that they no longer have. Returns the former queues.

    With `only_queues`, the schedules of other queues stay.
    """
    former: set[str] = set()
    try:
        for module, tasks in modules(app).items():
            former |= await _register_module(app, module, tasks, only_queues)
    except NotAllowedError as error:
        if error.code != "forbidden":
            raise
        await schedule_marks.delete_dropped(app, only_queues)
    return former - app.declared_queues()


async def _register_module(app: Quorate, module: str, tasks: Tasks, only_queues: Collection[str] | None) -> set[str]:
    while True:
        stored, version = await _read(app, module)
        program = min(_programs(tasks, stored), default=uuid.uuid4().hex)
        declared = {task.name: await _follow(app, task, stored.get(task.name), program) for task in tasks}
        changed = dict(declared)
        for name, before in stored.items():
            if before["schedules"] and _is_own(app, name, tasks, stored):
                kept = await _delete_dropped(app, module, name, before, only_queues)
                now = declared.get(name) or before | {"declared_in": {}}
                places = kept | now["declared_in"]
                changed[name] = now | {"schedules": sorted(places), "declared_in": places}
        # Another worker may have started at the same time.
        with contextlib.suppress(VersionMismatchError):
            if stored | changed != stored:
                document = cast(Any, stored | changed)
                await app.documents.put(DECLARATIONS, resource_name(module), document, if_version=version)
            return {queue for declaration in declared.values() for queue in declaration["former"]}


async def _follow(app: Quorate, task: Task[..., Any, Any], before: Declaration | None, program: str) -> Declaration:
    """The present declaration of a task. It removes the rate that the one `before` has left in the cluster."""
    schedules = {name: one for name, one in app.declared_schedules.items() if one.task_name == task.name}
    queues = [task.queue, *sorted({one.queue for one in schedules.values()} - {task.queue})]
    places = {name: module_name(one.module) for name, one in schedules.items()}
    declaration = Declaration(
        queues=queues, rate=task.rate, schedules=sorted(schedules), former={}, declared_in=places, program=program
    )
    if before is None:
        return declaration
    if before["rate"] is not None and task.queue not in app.rates and before["queues"][0] not in app.rates:
        # The token may no longer cover that queue.
        with contextlib.suppress(NotAllowedError):
            await rates.remove(app, before["queues"][0], before["rate"])
    now = int(time.time())
    for queue, since in (before["former"] | dict.fromkeys(before["queues"], now)).items():
        if queue not in queues and (now - since < FORMER_SECONDS or await _has_tasks(app, queue)):
            declaration["former"][queue] = since
    return declaration


async def _delete_dropped(
    app: Quorate, module: str, task: str, before: Declaration, only_queues: Collection[str] | None
) -> dict[str, str]:
    """Deletes the schedules of a task that have left the code. Returns those that stay, each with its module."""
    kept = {}
    for name in before["schedules"]:
        if name in app.declared_schedules:
            continue
        declared_in = before.get("declared_in", {}).get(name, module)
        try:
            target, queue = await _target_of(app, name)
            if target != task or not _has_queue(before, queue):
                continue  # Somebody has replaced it.
            if is_imported(declared_in) and (only_queues is None or queue in only_queues):
                await app.schedules.delete(name)
                log.warning("the schedule `%s` is deleted, because it is no longer in the code", name)
                continue
        except NotFoundError:
            continue
        except NotAllowedError as error:
            log.warning("the schedule `%s` is no longer in the code, but cannot be deleted: %s", name, error)
        kept[name] = declared_in
    return kept


async def _has_declared(app: Quorate, schedule: str, task: str, queue: str) -> bool:
    """True if an earlier version of this program had the task in this queue."""
    for module, tasks in modules(app).items():
        try:
            stored, _ = await _read(app, module)
        except NotAllowedError:
            return schedule_marks.is_own(app, await app.schedules.get(schedule))
        if task in stored and _has_queue(stored[task], queue) and _is_own(app, task, tasks, stored):
            return True
    return False


def _is_own(app: Quorate, name: str, tasks: Tasks, stored: Declarations) -> bool:
    """True if the module still has this stored task, or a task that stood beside it, or if the app has its queue."""
    before = stored[name]
    if any(task.name == name for task in tasks) or before.get("program") in _programs(tasks, stored):
        return True
    return any(is_named_queue(app, queue) for queue in before["queues"])


def _programs(tasks: Tasks, stored: Declarations) -> set[str]:
    """The ids in the declarations whose task still has the same queue."""
    unmoved = (stored[task.name] for task in tasks if task.name in stored and task.queue in stored[task.name]["queues"])
    return {declaration["program"] for declaration in unmoved if "program" in declaration}


def _has_queue(declaration: Declaration, queue: str) -> bool:
    return queue in declaration["queues"] or queue in declaration["former"]


async def _read(app: Quorate, module: str) -> tuple[Declarations, int]:
    try:
        found, version = await app.documents.get_with_version(DECLARATIONS, resource_name(module))
    except NotFoundError:
        return {}, 0
    return cast(Declarations, found), version


async def _target_of(app: Quorate, schedule: str) -> tuple[str, str]:
    """The task and the queue of a stored schedule."""
    task: Any = (await app.schedules.get(schedule))["task"]
    payload = task["payload"]
    return str(payload.get("task", payload) if isinstance(payload, dict) else payload), task["queue"]


async def _has_tasks(app: Quorate, queue: str) -> bool:
    try:
        counts = (await app.queues.get(queue)).get("counts")
    except NotAllowedError:
        return False  # This worker could not serve them.
    return counts is None or counts["scheduled"] + counts["queued"] + counts["running"] > 0

"""Reads the arguments for `@task.on_failure` and `@task.on_success`."""

from __future__ import annotations

import contextlib
from typing import Any

from ..current.running import RunningTask, scheduled_time
from ..errors import TaskFailedError
from ..tasks.task import EndHook
from ..transport.overload import outlasting_overload
from ..values.envelopes import ValueCodec, opened, opened_call


async def hook_arguments(hook: EndHook[...], codec: ValueCodec | None, ended_id: str) -> list[Any]:
    """Reads the task that has ended. Returns it and its error or result, as far as the hook takes them."""
    if not hook.takes:
        return []
    with outlasting_overload():
        ended = await hook.app.tasks.get(ended_id)
    call = await opened_call(codec, ended["payload"])
    args, kwargs = call.get("args") or [], call.get("kwargs") or {}
    # The task may have failed because its arguments do not fit. Then the hook gets their JSON.
    with contextlib.suppress(TypeError):
        args, kwargs = hook.of.parameters.load(args, kwargs)
    trace, scheduled_for = call.get("trace", {}), scheduled_time(ended.get("scheduled_for"))
    task = RunningTask(ended_id, hook.of.name, ended["queue"], ended["attempts"], args, kwargs, trace, scheduled_for)
    if hook.takes == 1:
        return [task]
    if hook.status == "failed":
        return [task, TaskFailedError(ended)]
    return [task, hook.of.parameters.load_result(await opened(codec, ended.get("result")))]

"""Converts the cluster's record of a task to Django's `TaskResult`."""

from __future__ import annotations

import traceback
from datetime import datetime
from typing import Any

from django.conf import settings
from django.utils import timezone

from ..durable.errors import Fail
from ..durable.values import time_of
from .tasks_api import base

TRACEBACK_BYTES_MAX = 7 * 1024
"""The end of a traceback that is kept. Nodes keep 8 KiB of an error."""

_STATUSES = {"running": "RUNNING", "succeeded": "SUCCESSFUL", "failed": "FAILED", "cancelled": "FAILED"}
_RAISED = "quorate_client.Fail: "


def result_of(task: Any, call: dict[str, Any], info: Any) -> Any:
    """`info` has the decoded result."""
    attempt = info.get("last_attempt", {})
    status = base.TaskResultStatus[_STATUSES.get(info["status"], "READY")]
    # The cluster keeps only the worker of the last attempt.
    workers = [*[""] * (info["attempts"] - 1), attempt.get("worker", "")] if info["attempts"] else []
    result: Any = base.TaskResult(
        task=task,
        id=info["id"],
        status=status,
        enqueued_at=_time(info["created_at"]),
        started_at=_time(attempt.get("started_at")),
        last_attempted_at=_time(attempt.get("started_at")),
        finished_at=_time(info["updated_at"]) if status.name in ("SUCCESSFUL", "FAILED") else None,
        args=call["args"],
        kwargs=call["kwargs"],
        backend=task.backend,
        errors=[_stored_error(info)] if status.name == "FAILED" else [],
        worker_ids=workers,
    )
    _update(result, _return_value=info.get("result"))
    return result


def unsent_result(task: Any, call: dict[str, Any], task_id: str) -> Any:
    result = result_of(task, call, {"id": task_id, "status": "queued", "attempts": 0, "created_at": None})
    _update(result, enqueued_at=timezone.now())
    return result


def set_sent(result: Any, info: Any) -> None:
    _update(result, id=info["id"], enqueued_at=_time(info["created_at"]))


def set_succeeded(result: Any, value: Any) -> None:
    _update(result, status=base.TaskResultStatus.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)


def set_failed(result: Any, error: BaseException) -> Fail:
    """Returns the exception that stores the class and the traceback of `error` in the cluster."""
    path = f"{type(error).__module__}.{type(error).__qualname__}"
    text = "".join(traceback.format_exception(error))
    result.errors.append(base.TaskError(exception_class_path=path, traceback=text))
    _update(result, status=base.TaskResultStatus.FAILED, finished_at=timezone.now())
    end = text.encode(errors="backslashreplace")[-TRACEBACK_BYTES_MAX:].decode(errors="ignore")
    return Fail(f"{path}\n{end}")


def _stored_error(info: Any) -> base.TaskError:
    path, text = "quorate_client.TaskFailedError", info.get("last_error", "")
    if info["status"] == "cancelled":
        path, text = "quorate_client.TaskCancelledError", "the task was cancelled"
    elif text.startswith(_RAISED):
        path, _, text = text.removeprefix(_RAISED).partition("\n")
    return base.TaskError(exception_class_path=path, traceback=text)


def _update(result: Any, **fields: Any) -> None:
    """A result is frozen for all but its backend."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def _time(text: str | None) -> datetime | None:
    if text is None:
        return None
    return time_of(text) if settings.USE_TZ else timezone.make_naive(time_of(text), timezone.get_default_timezone())

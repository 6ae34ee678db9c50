"""`TaskBackend` runs the tasks of Django's own framework.

All of them are calls of one function, which imports the task by its path. So a task may be in any module.
"""

from __future__ import annotations

import bisect
import contextlib
import copy
import weakref
from datetime import datetime
from typing import Any

from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone
from django.utils.module_loading import import_string

from ..current import framework
from ..current.running import UnknownTaskError, current_task
from ..errors import InvalidRequestError, NotFoundError, Retry
from ..tasks.enqueue import enqueue
from ..tasks.ids import new_key_and_id
from ..tasks.options import TaskOptions
from ..tasks.task import send_or_defer
from ..transport.http import decode, encode, run_blocking
from ..values.envelopes import opened, opened_call
from ..values.keys import resource_name
from .default_app import default_app
from .integration import Django
from .task_results import result_of, set_failed, set_sent, set_succeeded, unsent_result
from .tasks_api import BaseTaskBackend, base, exceptions, normalize_json, signals

NAME = "django-task"

PRIORITY_STEPS = (-50, -10, 0, 1, 2, 5, 10, 50, 100)
"""The lowest of Django's priorities for each of the cluster's priorities from 1 to 9."""

_declared: dict[str, Any] = {}
"""By the path of its function. That path does not lead to a task that was made without the decorator's syntax."""

_unsent: weakref.WeakValueDictionary[str, Any] = weakref.WeakValueDictionary()
"""By the id of a task: a function that returns its result until it is sent. A rollback drops it."""


class TaskBackend(BaseTaskBackend):
    """`TASKS = {"default": {"BACKEND": "quorate_client.django.TaskBackend"}}`. It uses the setting `QUORATE`.

    With `"OPTIONS": {"on_commit": False}` it sends each task at once, also inside a transaction.

    Each task has the name `django-task` in the cluster, with its path as the first argument, and runs in an isolated
    process. With `"QUEUES": []`, a worker serves `default` and the queues in the `@task(…)` of the modules that it has
    imported. Of a result, `errors`, `started_at` and `worker_ids` describe only the last attempt, and earlier workers
    have an empty name. A cancelled task is `FAILED`.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Any) -> None:
        super().__init__(alias, params)
        self._on_commit = params.get("OPTIONS", {}).get("on_commit", True)
        if not isinstance(self._on_commit, bool):
            raise ImproperlyConfigured(f"`on_commit` of the task backend `{alias}` must be True or False")
        self._app = default_app()
        queues = set(map(resource_name, self.queues or ["default"]))
        self._app.further_queues |= queues
        if NAME not in self._app.functions:
            runner = self._app.task(name=NAME, queue=min(queues), isolated=True)(_run)
            # Workers remember declarations by module, and other projects may share the cluster.
            runner.__module__ = settings.SETTINGS_MODULE or __name__

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        if isinstance(framework.current, Django):
            return []
        return [checks.Error('TaskBackend needs "quorate_client.django" in INSTALLED_APPS', id="quorate.E001")]

    def validate_task(self, task: Any) -> None:
        super().validate_task(task)
        _declared.setdefault(task.module_path, task)
        if not self.queues:
            self._app.further_queues.add(resource_name(task.queue_name))

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        """Sends the task when the open transaction commits. The result has its id at once."""
        self.validate_task(task)
        eta = task.run_after
        using = {"priority": task.priority, "queue_name": task.queue_name, "backend": self.alias}
        call = _as_json({"args": args, "kwargs": kwargs, "using": using, "run_after": eta and eta.isoformat()})
        options = TaskOptions(
            queue=resource_name(task.queue_name),
            priority=bisect.bisect_right(PRIORITY_STEPS, task.priority),
            eta=timezone.make_aware(eta) if eta and timezone.is_naive(eta) else eta,
        )
        signature = self._app.functions[NAME].with_options(**options).s(task.module_path, call)
        request, caller = signature.request(traced=True), self._app.sync.caller
        key, task_id = new_key_and_id(signature.queue)
        result = unsent_result(task, call, task_id)

        def snapshot() -> Any:
            return copy.copy(result)

        def send() -> None:
            _unsent.pop(task_id, None)
            set_sent(result, run_blocking(enqueue(caller, request, key, queue=signature.queue)))
            signals.task_enqueued.send(type(self), task_result=snapshot())

        _unsent[task_id] = snapshot
        send_or_defer(send, [request], on_commit=self._on_commit, has_codec=caller.codec is not None)
        return result

    def get_result(self, result_id: str) -> Any:
        if snapshot := _unsent.get(str(result_id)):
            return snapshot()
        info: Any = None
        with contextlib.suppress(NotFoundError, InvalidRequestError):
            info = self._app.sync.tasks.get(str(result_id)) if result_id else None
        if info is None or not isinstance(info["payload"], dict) or info["payload"].get("task") != NAME:
            raise exceptions.TaskResultDoesNotExist(result_id)
        codec = self._app.sync.caller.codec
        path, call = run_blocking(opened_call(codec, info["payload"]))["args"]
        info["result"] = run_blocking(opened(codec, info.get("result")))
        return result_of(_task_of(path, call), call, info)


def _run(path: str, call: dict[str, Any]) -> Any:
    """Django does not retry a function that raises. Errors before the function, and a lost worker, are retried."""
    try:
        task = _task_of(path, call)
    except (ImportError, TypeError, ImproperlyConfigured, exceptions.TaskException) as error:
        if "using" not in call:
            raise  # No backend has sent it.
        # A worker with newer code or settings may have it.
        raise UnknownTaskError(f"the worker has no task `{path}`: {error}") from error
    result = result_of(task, call, default_app().sync.tasks.get(current_task().id))
    sender = type(task.get_backend())
    signals.task_started.send(sender, task_result=result)
    context: list[Any] = [base.TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = _as_json(task.call(*context, *call["args"], **call["kwargs"]))
    except Retry:
        raise
    except (Exception, SystemExit) as error:
        failure = set_failed(result, error)
        signals.task_finished.send_robust(sender, task_result=result)
        raise failure from None
    set_succeeded(result, value)
    # An error of a receiver must not repeat the work.
    signals.task_finished.send_robust(sender, task_result=result)
    return value


def _task_of(path: str, call: dict[str, Any]) -> Any:
    found = import_string(path)
    task = found if isinstance(found, base.Task) else _declared.get(path)
    if task is None:
        raise TypeError(f"`{path}` is no task of Django")
    return task.using(**call["using"], run_after=call["run_after"] and datetime.fromisoformat(call["run_after"]))


def _as_json(value: Any) -> Any:
    return decode(encode(normalize_json(value)))

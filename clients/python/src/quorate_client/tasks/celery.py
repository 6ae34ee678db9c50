"""Reads Celery's form of `apply_async`, and names the replacements of Celery's options."""

from __future__ import annotations

from typing import Any

from ..values.parameters import Arguments, Parameters

_ADVICE = {
    "max_retries": "use `retries`",
    "autoretry_for throws": "use `retry_for` in @app.task",
    "dont_autoretry_for": "use `retry_for` in @app.task, or raise `Fail`",
    "retry_kwargs": "use `retries` and `backoff_min`",
    "default_retry_delay retry_backoff": "use `backoff_min`",
    "retry_backoff_max": "use `backoff_max`",
    "retry_jitter": "leave it out: the pauses from `backoff_min` to `backoff_max` always have jitter",
    "rate_limit": "use `rate` in @app.task",
    "time_limit soft_time_limit": "use `timeout` in @app.task",
    "bind": "use `current_task()` in place of `self.request`, and raise `Retry` in place of `self.retry`",
    "acks_late acks_on_failure_or_timeout reject_on_worker_lost": (
        "leave it out: a task is always acknowledged after it has run; with `retries=0` it starts at most once"
    ),
    "ignore_result store_errors_even_if_ignored backend result_expires": (
        "leave it out: the cluster keeps each result for the `retention` of its queue"
    ),
    "track_started": "leave it out: `result.status()` always shows a running task",
    "task_id": "use `idempotency_key` or `unique_key`; the cluster chooses the id",
    "link on_success": "use `@task.on_success`, or a workflow",
    "link_error on_failure": "use `@task.on_failure`",
    "base after_return on_retry before_start": (
        "use `@task.on_failure`, `@task.on_success`, `@app.before_task` or `@app.after_task`"
    ),
    "routing_key exchange": "use `queue`",
    "serializer compression": "annotate the parameters, or use `Quorate(codec=…)`",
    "pydantic typing": "leave it out: the annotations always check and convert the arguments",
    "retry retry_policy": "leave it out: the client repeats a request for the `timeout` of `Quorate(…)`",
    "connection producer": "leave it out: `Quorate(…)` keeps the connections",
    "headers": "pass the values in `kwargs`",
    "shadow": "use `name` in @app.task",
}

REPLACEMENTS = {name: advice for names, advice in _ADVICE.items() for name in names.split()}


def celery_arguments(name: str, parameters: Parameters, positional: tuple[Any, ...]) -> Arguments | None:
    """The arguments in `apply_async([…], {…})`, or `None` if the list and the dict are two arguments themselves."""
    match positional:
        case (list() | None, dict()) | (list() | tuple(), None):
            args, kwargs = list(positional[0] or ()), positional[1] or {}
        case _:
            return None
    fits_celery = parameters.allows(args, kwargs)
    fits_as_two = parameters.allows(positional, {})
    names_parameters = bool(kwargs) and all(map(parameters.has, kwargs))
    if fits_celery and (names_parameters or not fits_as_two):
        return args, kwargs
    if fits_celery or not fits_as_two:
        parameters.check(positional, {})
        raise TypeError(
            f"this call of `{name}.apply_async` is ambiguous; write args=[first, second] for two arguments, "
            "or args=first, kwargs=second for Celery's meaning"
        )
    return None

"""Runs one attempt of a step, and turns its outcome into the fields of an op."""

from __future__ import annotations

import asyncio
import functools
import hashlib
import json
import logging
import math
from collections.abc import Callable
from concurrent import futures
from typing import Any, NamedTuple

from ...current import tracing
from ...current.running import RunningTask, in_workflow, running
from ...durable.types import Entry
from ...errors import Retry
from ...values.spans import span_text
from ...workflows.steps import RunningStep, Step, running_step
from .. import functions
from ..leased import Leased
from ..tracebacks import describe
from .commits import shortened

log = logging.getLogger("quorate.worker")


class Attempted(NamedTuple):
    fields: dict[str, Any]
    blocks: bool = False
    """True if the run cannot go on. With `retry_in`, the entry of the step stays open, so `resume` tries it again."""


def next_attempt(run: Leased, name: str, entry: Entry | None, emit: Callable[[Any], None]) -> RunningStep:
    """A step has an `entry` if an earlier attempt has failed."""
    key = hashlib.sha256(f"{run.id} {run.payload['instance']} {name}".encode()).hexdigest()[:32]
    return RunningStep(key, entry["attempts"] + 1 if entry else 1, name, run.id, emit)


async def attempt(step: Step, current: RunningStep, kind: str, threads: futures.Executor) -> Attempted:
    """Needs an asyncio task of its own."""
    task, args, kwargs = step.task, step.args, step.kwargs
    as_task = RunningTask(
        current.idempotency_key, task.name, kind, current.attempt, args, kwargs, tracing.current_context()
    )
    running.set(as_task)
    running_step.set(current)
    in_workflow.set(False)
    try:
        if step.is_internal:
            return Attempted({"value": await task.function()})
        with tracing.span_of(as_task):
            result = await functions.call(functools.partial(task.function, *args, **kwargs), task, threads)
    except asyncio.CancelledError:
        # If the worker has cancelled it, nobody records this.
        return _failed(step, "the function was cancelled from within", step.pause_after(current.attempt))
    except Exception as error:
        if step.is_internal and isinstance(error, Retry):
            return _failed(step, str(error), error.after)
        text = describe(error)
        log.warning("%s of %s failed in attempt %s: %s", current.name, current.run_id, current.attempt, text)
        return _failed(step, text, _pause(step, error, current.attempt))
    # The limit applies later, to the encoded result.
    outcome = functions.checked(task.name, result, task.parameters.dump_result, math.inf)
    if isinstance(outcome, functions.Succeeded):
        return Attempted({"value": step.recordable(json.loads(outcome.result.decode()))})
    return not_stored(step, outcome.error)


def not_stored(step: Step, error: str, *, is_too_large: bool = False) -> Attempted:
    """The outcome of a step whose work is done, and whose result cannot be stored."""
    if step.is_compensation:
        # Nobody reads the result of an `on_failure` function.
        return Attempted({"value": None})
    # Programs may catch the failure of a step whose result is too large.
    if is_too_large:
        return _failed(step, error, None)
    if step.starts_once:
        # The function can act on this failure only after `resume`.
        return Attempted({"error": shortened(error)}, blocks=True)
    return Attempted({"error": shortened(error), "retry_in": span_text(0.0)}, blocks=True)


def lost(step: Step) -> Attempted:
    """The outcome of a step that starts only once, and whose worker has not recorded its end."""
    return _failed(step, "its worker was lost while it ran, and retries=0 forbids a second start", None)


def _pause(step: Step, error: Exception, number: int) -> float | None:
    if not functions.is_retried(error, step.task.retry_for):
        return None
    pause = step.pause_after(number)
    return error.after if pause is not None and isinstance(error, Retry) and error.after is not None else pause


def _failed(step: Step, error: str, pause: float | None) -> Attempted:
    if pause is None and not step.is_compensation:
        return Attempted({"error": shortened(error)})
    return Attempted({"error": shortened(error), "retry_in": span_text(pause or 0.0)}, blocks=pause is None)

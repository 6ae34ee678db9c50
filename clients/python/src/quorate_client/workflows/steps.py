"""`Step`: one call of a function that a workflow records, and the rules for its attempts."""

from __future__ import annotations

import contextlib
import contextvars
import copy
import functools
import inspect
import random
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from ..durable.call_options import NO_OPTIONS, Options
from ..durable.errors import StepFailedError, error_text
from ..durable.hashes import ArgumentsHash
from ..durable.types import Entry
from ..durable.values import as_data, digest
from ..tasks.task import Task, TaskApp
from ..types import Json
from ..values.backoff import backoff
from ..values.parameters import Parameters, innermost
from ..values.spans import seconds
from .journal import MismatchError

RETRIES = 9
BACKOFF_MIN = 0.1
BACKOFF_MAX = 30.0

AS_IS = "$as_is"
"""The only member of a recorded result that did not fit its annotation even then."""

_SCALARS = (str, int, bool, type(None))
_NO_DATA = (TypeError, ValueError, RecursionError)


@dataclass(frozen=True)
class RunningStep:
    idempotency_key: str
    """The same in all attempts and after a restore, and different for each other step. Pass it to other systems."""
    attempt: int
    """1 for the first attempt. One that was lost with its worker does not count."""
    name: str
    run_id: str
    _emit: Callable[[Any], None] | None = field(default=None, compare=False, repr=False)

    def emit(self, value: Json) -> None:
        """Adds JSON of at most 64 KiB to the run's output, which `run.output()` reads. It does not wait."""
        if self._emit is not None:
            self._emit(value)


running_step: ContextVar[RunningStep] = ContextVar("quorate_running_step")


def current_step() -> RunningStep:
    """The step that runs this code. Raises `LookupError` outside of a step."""
    return running_step.get()


class Step:
    """It runs like an attempt of `task`: between the hooks, with its timeout, and with its result converted."""

    def __init__(
        self,
        app: TaskApp,
        function: Callable[..., Any],
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        options: Options,
    ) -> None:
        self.task = _task_of(app, function, options)
        self.task.parameters.check(args, kwargs)
        self.args, self.kwargs, self.hash = _captured(args, kwargs)
        self.chosen_name = options.name
        self.is_compensation = False
        """True if it blocks the run instead of failing."""
        self.is_internal = False
        """True for a step of the worker itself. It has no hooks, and no last attempt."""
        self.starts_once = isinstance(function, Task) and self.task.options.get("retries") == 0
        self.context = contextvars.copy_context()

    def result(self, entry: Entry) -> Any:
        """The value of `await ctx.step(…)`. It always comes from the journal, so a replay gets the same."""
        if entry["status"] != "done":
            raise StepFailedError(entry["name"], error_text(entry.get("error")))
        return None if self.is_compensation else recorded_result(entry["name"], entry, self.task.parameters)

    def recordable(self, result: Any) -> Any:
        """Marks JSON that does not fit the annotation. Any other misfit in a replay comes from a deploy."""
        try:
            self.task.parameters.load_recorded_result(result)
        except TypeError:
            return {AS_IS: result}
        return result

    def pause_after(self, attempt: int) -> float | None:
        """The time until the next attempt, or `None` after the last one."""
        options = self.task.options
        retries, least, most = options.get("retries"), options.get("backoff_min"), options.get("backoff_max")
        if not self.is_internal and attempt > (RETRIES if retries is None else retries):
            return None
        first = BACKOFF_MIN if least is None else seconds(least)
        limit = max(BACKOFF_MAX, first) if most is None else seconds(most)
        return backoff(first * random.uniform(0.5, 1.5), attempt - 1, limit)


def recorded_result(name: str, entry: Entry, parameters: Parameters) -> Any:
    """The value of a step or a child, as a copy. Raises `MismatchError` if it does not fit the annotation."""
    value = entry.get("value")
    if type(value) not in _SCALARS:
        value = copy.deepcopy(value)
    if isinstance(value, dict) and value.keys() == {AS_IS}:
        return parameters.load_result(value[AS_IS])
    try:
        return parameters.load_recorded_result(value)
    except TypeError as error:
        raise MismatchError(f"the recorded result of `{name}` does not fit its annotation: {error}") from error


def _task_of(app: TaskApp, function: Callable[..., Any], options: Options) -> Task[..., Any, Any]:
    if isinstance(function, Task):
        task = function
    else:
        # The cache would keep all that a local function or a bound method refers to, also after its run is parked.
        is_lasting = inspect.isfunction(function) and "<locals>" not in function.__qualname__
        task = (_cached_task if is_lasting else _new_task)(app, function)
    if options is NO_OPTIONS or options == Options(options.name):
        return task
    task = task.with_options(**options.of_task())
    if options.retry_for is not None:
        task.retry_for = (options.retry_for,) if isinstance(options.retry_for, type) else options.retry_for
    if options.timeout is not None:
        task.timeout = seconds(options.timeout)
    return task


def _new_task(app: TaskApp, function: Callable[..., Any]) -> Task[..., Any, Any]:
    named = function if hasattr(function, "__name__") else innermost(function)
    name = getattr(named, "__name__", type(named).__name__)
    try:
        return Task(app, function, name, {})
    except ValueError:
        # Some built-in functions have no signature.
        return Task(app, lambda *args, **kwargs: function(*args, **kwargs), name, {})


_cached_task = functools.lru_cache(maxsize=1024)(_new_task)


def _captured(args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any], str]:
    """The arguments, and the hash of those that are data. Others, such as a connection, are passed as they are.

    Data is copied. A step that changed it would do so in the first execution, and not in a replay.
    """
    given, named = list(args), dict(kwargs)
    if not named and all(type(value) in _SCALARS for value in given):
        return given, named, digest({str(at): value for at, value in enumerate(given)})
    hashed: dict[str, Any] = {}
    for at, value in enumerate(args):
        with contextlib.suppress(*_NO_DATA):
            hashed[str(at)] = as_data(value)
            given[at] = copy.deepcopy(value)
    for name, value in kwargs.items():
        with contextlib.suppress(*_NO_DATA):
            hashed[name] = as_data(value)
            named[name] = copy.deepcopy(value)
    return given, named, ArgumentsHash.of(hashed, (given, named))

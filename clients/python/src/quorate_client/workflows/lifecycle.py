"""Runs a workflow's function to its end, and then its `on_failure` functions if it has failed."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import zlib
from dataclasses import dataclass
from typing import Any, Literal

from ..current.running import in_workflow
from ..durable.call_options import NO_OPTIONS
from ..durable.errors import Cancelled, ChildFailedError, Fail, StepFailedError, error_text
from ..durable.types import Origin
from .children import Children
from .context import Restart, Workflow
from .definition import WorkflowDef
from .full_journal import FULL_ERROR, is_cancelled_when_full
from .markers import CHILDREN
from .operation import Stopped
from .playback import Playback
from .sites import line_of
from .steps import Step

# `asyncio.TimeoutError` is another class before Python 3.11.
_FAILURES = (StepFailedError, ChildFailedError, TimeoutError, asyncio.TimeoutError, Fail, Cancelled, Stopped)


@dataclass(frozen=True)
class Ending:
    """A `bug` is any other exception than those with which a workflow fails. Nothing is undone for it."""

    kind: Literal["succeed", "fail", "cancelled", "restart", "bug"]
    value: Any
    """The result, the new input, or the exception."""


def begin(definition: WorkflowDef[..., Any], playback: Playback, origin: Origin) -> asyncio.Task[Ending]:
    """Starts the main asyncio task of a pass. `Playback.close` ends it."""
    context = Workflow(definition, playback, origin["key"], origin["code_version"] or definition.version)
    playback.journal.input = origin["input"]
    playback.loop.hash_base = zlib.crc32(origin["key"].encode())
    with playback.loop:
        main = playback.main = asyncio.create_task(_run(definition, playback, context, origin["input"]))
    return main


async def _run(definition: WorkflowDef[..., Any], playback: Playback, context: Workflow, data: Any) -> Ending:
    in_workflow.set(True)
    ending = await _call(definition, playback, context, data)
    playback.is_ending = True
    if playback.overflow is not None and not playback.is_closed and playback.mismatch is None:
        has_failed_before = ending.kind == "fail" and not playback.is_full
        await playback.overflow.ended()
        ending = ending if has_failed_before else _ending_of_full(playback)
    if ending.kind == "bug" or playback.is_closed or playback.mismatch is not None:
        return ending
    # A step that is under way is finished and recorded, before anything undoes it.
    while step := next((one for one in playback.unresolved.values() if isinstance(one.work, Step)), None):
        await step.ended()
    if ending.kind in ("succeed", "restart"):
        await playback.loop.idle()
        ending = _unseen_failure(playback) or ending
    unstored = next(filter(_is_not_stored, _leaves(ending.value)), None) if ending.kind == "fail" else None
    # A worker of an earlier release may have begun the undo.
    if unstored is not None and not playback.unasked and CHILDREN not in playback.journal.entries:
        playback.mismatch = str(unstored)
        return Ending("bug", unstored)
    if ending.kind in ("fail", "cancelled") and context._compensations:
        await _stop_children(definition, playback, context)
        while context._compensations:
            await _compensate(playback, context._compensations.pop())
    return ending


def _ending_of_full(playback: Playback) -> Ending:
    if is_cancelled_when_full(playback.journal.entries):
        return Ending("cancelled", Cancelled(FULL_ERROR))
    return Ending("fail", Fail(FULL_ERROR))


def _is_not_stored(error: BaseException) -> bool:
    return isinstance(error, StepFailedError | ChildFailedError) and error.is_work_done


def _unseen_failure(playback: Playback) -> Ending | None:
    """The ending for a failed step or a bug that no code has seen."""
    for step in playback.failed:
        if not step.is_read and step.outcome is not None:
            error = f"{error_text(step.outcome.get('error'))}\nNothing has awaited this step of {line_of(step.site)}"
            return Ending("fail", StepFailedError(step.name, error))
    for task in playback.loop.tasks:
        if (unseen := task.unseen_error()) is not None:
            ending = _ending_of(unseen)
            if ending.kind == "bug" or any(isinstance(one, StepFailedError) for one in _leaves(unseen)):
                return ending
    return None


async def _stop_children(definition: WorkflowDef[..., Any], playback: Playback, context: Workflow) -> None:
    """Returns when no child can take effect any more."""
    names = [name for name in context._children if not playback.is_full or name in playback.journal.entries]
    # An undo that a worker of an earlier release has begun lacks this step.
    if not names or (playback.unasked and CHILDREN not in playback.journal.entries):
        return
    for operation in list(playback.unresolved.values()):
        if isinstance(operation.work, dict) and "workflow" in operation.work:
            playback.cancel_child(operation.name)
    kind = definition.lane_of(context.key)
    children = Children(definition.app.caller, kind, context.key, names, playback.clock, playback.lease)
    step = Step(definition.app, children.have_stopped, (), {}, NO_OPTIONS)
    step.is_compensation = step.is_internal = True
    for count in itertools.count():
        with contextlib.suppress(Cancelled):
            return await playback.mark(f"{CHILDREN} {count + 1}" if count else CHILDREN, step, lambda _: None)


async def _call(definition: WorkflowDef[..., Any], playback: Playback, context: Workflow, data: Any) -> Ending:
    try:
        args, kwargs = definition.load_input(data)
    except TypeError as error:
        # A deploy may have changed the parameters, so the run is kept for code that fits.
        playback.mismatch = f"the input does not fit `{definition.name}`: {error}"
        return Ending("bug", error)
    try:
        return Ending("succeed", await definition.function(context, *args, **kwargs))
    except Restart as restart:
        return Ending("restart", restart.input)
    except BaseException as error:
        return _ending_of(error)


def _ending_of(error: BaseException) -> Ending:
    errors = _leaves(error)
    if not all(isinstance(one, _FAILURES) for one in errors):
        return Ending("bug", error)
    return Ending("cancelled" if any(isinstance(one, Cancelled | Stopped) for one in errors) else "fail", error)


async def _compensate(playback: Playback, step: Step) -> None:
    """A cancellation that comes meanwhile does not skip it."""
    while True:
        with contextlib.suppress(Cancelled):
            await playback.ask_step(step)
            return


def _leaves(error: BaseException) -> list[BaseException]:
    """`asyncio.TaskGroup` raises groups of errors."""
    members = getattr(error, "exceptions", ()) if type(error).__name__.endswith("ExceptionGroup") else ()
    return [leaf for member in members for leaf in _leaves(member)] or [error]


def left_over(playback: Playback, *, place: str) -> str | None:
    """Describes the entries that the function has not asked for, if there are any."""
    if not (names := playback.unasked):
        return None
    listed = ", ".join(f"`{name}`" for name in names[:5]) + (" and more" if len(names) > 5 else "")
    return f"the code {place}, but the journal also has {listed}"

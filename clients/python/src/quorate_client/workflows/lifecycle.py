"""Runs a workflow's function to its end, and then its `on_failure` functions if it has failed."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import dataclass
from typing import Any, Literal

from ..current.running import in_workflow
from ..durable.errors import Cancelled, ChildFailedError, Fail, StepFailedError
from ..durable.types import Origin
from .context import Restart, Workflow
from .definition import WorkflowDef
from .playback import Playback
from .steps import Step

# `asyncio.TimeoutError` is another class before Python 3.11.
_FAILURES = (StepFailedError, ChildFailedError, TimeoutError, asyncio.TimeoutError, Fail, Cancelled)


@dataclass(frozen=True)
class Ending:
    """A `bug` is any other exception than those with which a workflow fails. Nothing is undone for it."""

    kind: Literal["succeed", "fail", "cancelled", "restart", "bug"]
    value: Any
    """The result, the new input, or the exception."""


def begin(definition: WorkflowDef[..., Any], playback: Playback, origin: Origin) -> asyncio.Task[Ending]:
    """Starts the main asyncio task of a pass. `Playback.close` ends it."""
    context = Workflow(definition, playback, origin["key"], origin["code_version"] or definition.version)
    main = playback.main = asyncio.create_task(_run(definition, playback, context, origin["input"]))
    main.add_done_callback(lambda _: playback.changed())
    return main


async def _run(definition: WorkflowDef[..., Any], playback: Playback, context: Workflow, data: Any) -> Ending:
    in_workflow.set(True)
    ending = await _call(definition, playback, context, data)
    playback.is_ending = True
    if ending.kind == "bug" or playback.is_closed or playback.mismatch is not None:
        return ending
    is_undone = ending.kind in ("fail", "cancelled") and bool(context._compensations)
    for operation in list(playback.unresolved.values()) if is_undone else ():
        if operation.identity.type == "child":
            playback.cancel_child(operation.name)
    # A step that is under way is finished and recorded, before anything undoes it.
    while step := next((one for one in playback.unresolved.values() if isinstance(one.work, Step)), None):
        await step.ended()
    while is_undone and context._compensations:
        await _compensate(playback, context._compensations.pop())
    return ending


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
        errors = _leaves(error)
        if not all(isinstance(one, _FAILURES) for one in errors):
            return Ending("bug", error)
        return Ending("cancelled" if any(isinstance(one, Cancelled) for one in errors) else "fail", error)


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

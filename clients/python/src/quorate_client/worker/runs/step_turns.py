"""`StepTurns` keeps the parallel steps of one run from sharing a database session. `Placement` separates the runs."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import types
from contextlib import AbstractAsyncContextManager

from ...durable.kinds import Kind
from ...workflows.steps import Step
from ..sharing import needs_of_kinds, uses_session
from ..threads import Watched

JUDGED_MAX = 1024
"""Workflows and functions whose need of a session is remembered."""


class StepTurns:
    def __init__(self, workflow: Kind) -> None:
        self._module = workflow.module
        self._has_session = _kind_has_session(workflow)
        self._turn = asyncio.Lock()

    def of(self, step: Step) -> AbstractAsyncContextManager[None]:
        """Surrounds an attempt."""
        return self._turn if self._takes_turns(step) else contextlib.nullcontext()

    async def wait_for_thread(self, step: Step, threads: Watched) -> None:
        """The thread of a step that has timed out still has the session, so its attempt keeps the turn."""
        if threads.is_busy and self._takes_turns(step):
            await threads.free()

    def _takes_turns(self, step: Step) -> bool:
        if not self._has_session or step.is_internal or step.task.isolated is False:
            return False
        function = step.task.function
        if type(function) is not types.FunctionType:
            # A partial or a method may carry the session in its values.
            return True
        return _function_has_session(function, self._module, is_async=step.task.is_async)


@functools.lru_cache(JUDGED_MAX)
def _kind_has_session(workflow: Kind) -> bool:
    return needs_of_kinds([workflow])[workflow].session is not None


_function_has_session = functools.lru_cache(JUDGED_MAX)(uses_session)

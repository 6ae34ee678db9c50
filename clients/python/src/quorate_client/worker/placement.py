"""The rule for the process of a function.

A function that uses memory which tasks share runs in a shared process, and any other plain function in an isolated one.
A database session that lives outside of the function is never given to two threads at once: the function stays isolated
unless the sharing is certain, and then its tasks take turns. The worker warns wherever it has to guess.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any

from ..actors.actor_class import ActorDef
from ..durable.kinds import Kind
from ..tasks.task import Task
from ..workflows.definition import WorkflowDef
from .sharing import Needs, needs_of

log = logging.getLogger("quorate.worker")


class Placement:
    def __init__(self, functions: Mapping[str, Task[..., Any, Any]], *, can_isolate: bool) -> None:
        """Without `can_isolate`, all plain functions run in threads."""
        self.shared = {name for name, function in functions.items() if function.isolated is False}
        """The functions that need the memory of other tasks."""
        self.isolated = {name for name, function in functions.items() if function.isolated is True}
        """The functions that wait for an isolated process, if there are too few."""
        self._taking_turns: set[str] = set()
        self._turn = asyncio.Lock()
        for name, needs in needs_of(functions).items():
            function = functions[name]
            if function.isolated is not None:
                continue
            if can_isolate:
                self._choose_process(name, function, needs)
            elif needs.shared or needs.unknown:
                self.shared.add(name)
            if needs.session and name not in self.isolated:
                self._protect_session(name, function, needs)

    def turn_of(self, function: Task[..., Any, Any] | None) -> AbstractAsyncContextManager[None]:
        """Surrounds an attempt."""
        return self._turn if function is not None and function.name in self._taking_turns else contextlib.nullcontext()

    def _choose_process(self, name: str, function: Task[..., Any, Any], needs: Needs) -> None:
        is_plain = not function.is_async
        # A thread cannot be killed.
        has_timeout = is_plain and function.timeout is not None
        has_session = is_plain and needs.session is not None
        if needs.shared and not has_timeout:
            self.shared.add(name)
            text = "`%s` runs in a shared process, because it uses `%s`; isolated= overrides that"
            log.info(text, name, needs.shared)
        elif needs.unknown and not has_timeout and not has_session:
            self.shared.add(name)
            level = logging.WARNING if is_plain else logging.INFO
            text = "`%s` runs in a shared process, because it uses `%s`, which may not be made for that; set isolated="
            log.log(level, text, name, needs.unknown)
        elif is_plain:
            if has_session:
                self.isolated.add(name)
            if variable := needs.shared or needs.unknown or needs.copied:
                level = logging.WARNING if needs.shared or needs.unknown else logging.INFO
                text = "each process of `%s` has its own `%s`; with isolated=False they share it"
                log.log(level, text, name, variable)

    def _protect_session(self, name: str, function: Task[..., Any, Any], needs: Needs) -> None:
        """Functions that may wait for each other cannot take turns."""
        if function.is_async or needs.may_wait:
            effect = "its tasks can commit and roll back each other's rows"
        else:
            self._taking_turns.add(name)
            effect = "its tasks run one at a time"
        text = "`%s` shares the database session `%s`, so %s. Open the session inside of the function, or set isolated="
        log.warning(text, name, needs.session, effect)


def warn_about_sessions(kinds: Mapping[str, Kind]) -> None:
    """Steps and the methods of actors always share a process, and cannot take turns."""
    functions: dict[str, Task[..., Any, Any]] = {}
    for kind in kinds.values():
        if isinstance(kind, ActorDef):
            functions |= {method.task.name: method.task for method in kind.methods.values()}
        elif isinstance(kind, WorkflowDef):
            functions[kind.name] = Task(kind.app, kind.function, kind.name, {})
    for name, needs in needs_of(functions).items():
        if needs.session:
            text = "the runs of `%s` may share the database session `%s`; open it inside of each step or method"
            log.warning(text, name, needs.session)

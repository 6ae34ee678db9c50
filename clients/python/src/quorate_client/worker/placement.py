"""The rule for the process of a function, a workflow or an actor.

A function that uses memory which tasks share runs in a shared process, and any other plain function in an isolated one.
A database session that lives outside of the code is never given to two attempts at once. Such code is isolated. If it
also needs shared memory, or if the worker has no isolated processes, its attempts take turns.

Isolating every plain function would silently give each one its own copy of a module's locks and counters. So would
isolating all code with a session, which is why such code takes turns if it certainly shares memory.

A thread cannot be killed, so a plain function with a timeout needs a process to itself. If it certainly shares memory,
only its author knows which matters more. An unknown object is nearly always a client, of which a copy does no harm.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from contextlib import AbstractAsyncContextManager
from typing import Any

from ..app import Quorate
from ..durable.kinds import Kind
from ..errors import DeclarationError
from ..tasks.task import Task
from .sharing import Needs, needs_of, needs_of_kinds

log = logging.getLogger("quorate.worker")


class Placement:
    def __init__(self, app: Quorate, *, can_isolate: bool, has_processes: bool = True) -> None:
        """Without `can_isolate`, only `isolated=True` gets a process. Without `has_processes`, nothing does.

        Raises `DeclarationError`.
        """
        self.shared = {name for name, function in app.functions.items() if function.isolated is False}
        """The functions that need the memory of other tasks."""
        self._isolated: set[str | Kind] = set()
        self._taking_turns: dict[str | Kind, Needs] = {}
        self._turn = asyncio.Lock()
        self._conflicts: list[str] = []
        for name, needs in needs_of(app.functions).items():
            function = app.functions[name]
            if function.isolated is False:
                continue
            if function.isolated and has_processes:
                self._isolated.add(name)
            elif can_isolate:
                self._choose_process(name, function, needs)
            elif needs.shared or needs.unknown:
                self.shared.add(name)
            if needs.session and name not in self._isolated:
                self._taking_turns[name] = needs
        if self._conflicts:
            raise DeclarationError(
                f"{'; '.join(self._conflicts)}. Set isolated=True if each process may have its own copy of that, as "
                "of a cache. Otherwise set isolated=False"
            )
        for kind, needs in needs_of_kinds(app.kinds.values(), app.functions.values()).items():
            if needs.session and can_isolate and not needs.shared:
                self._isolated.add(kind)
                log.info("`%s` runs in isolated processes, because it uses the session `%s`", kind.name, needs.session)
            elif needs.session:
                self._taking_turns[kind] = needs
        self._check_turns()

    def is_isolated(self, code: Task[..., Any, Any] | Kind | None) -> bool:
        """True if it waits for an isolated process when there are too few."""
        return _key(code) in self._isolated

    def turn_of(self, code: Task[..., Any, Any] | Kind | None) -> AbstractAsyncContextManager[None]:
        """Surrounds an attempt of a task, or a lease of a run."""
        return self._turn if _key(code) in self._taking_turns else contextlib.nullcontext()

    def _choose_process(self, name: str, function: Task[..., Any, Any], needs: Needs) -> None:
        is_plain = not function.is_async
        has_timeout = is_plain and function.timeout is not None
        if needs.shared and not has_timeout:
            self.shared.add(name)
            text = "`%s` runs in a shared process, because it uses `%s`; isolated= overrides that"
            log.info(text, name, needs.shared)
        elif needs.unknown and not has_timeout and not needs.session:
            self.shared.add(name)
            level = logging.WARNING if is_plain else logging.INFO
            text = "`%s` runs in a shared process, because it uses `%s`, which may not be made for that; set isolated="
            log.log(level, text, name, needs.unknown)
        elif is_plain or needs.session:
            if needs.session:
                self._isolated.add(name)
            if needs.shared:
                self._conflicts.append(f"`{name}` needs its own process for its timeout, but shares `{needs.shared}`")
            elif variable := needs.unknown or needs.copied:
                text = "each process of `%s` has its own `%s`; with isolated=False they share it"
                log.log(logging.WARNING if needs.unknown else logging.INFO, text, name, variable)

    def _check_turns(self) -> None:
        """An attempt that has the turn would wait forever for another one that needs the turn."""
        for key, needs in self._taking_turns.items():
            is_kind = isinstance(key, Kind)
            name = key.name if isinstance(key, Kind) else key
            advice = "Open the session inside of each step or method"
            if not is_kind:
                advice = "Open the session inside of the function, or set isolated="
            calls_actor = any(actor is not key and actor in self._taking_turns for actor in needs.actors)
            if needs.may_wait or calls_actor:
                raise DeclarationError(
                    f"`{name}` shares the database session `{needs.session}`, and may wait for other work, so it "
                    f"cannot run one at a time. {advice}"
                )
            text = "`%s` shares the database session `%s`, so its %s one at a time. %s"
            log.warning(text, name, needs.session, "runs execute" if is_kind else "tasks run", advice)


def _key(code: Task[..., Any, Any] | Kind | None) -> str | Kind | None:
    return code.name if isinstance(code, Task) else code

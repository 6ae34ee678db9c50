"""The modules and queues by which a worker tells its own program from others."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from ..app import Quorate
from ..tasks.task import Task

Tasks = list[Task[..., Any, Any]]


def modules(app: Quorate) -> dict[str, Tasks]:
    """The tasks of each module. A module with only workflows has none, but may have had a schedule."""
    found: dict[str, Tasks] = {module_name(kind.module): [] for kind in app.kinds.values()}
    for task in app.functions.values():
        found.setdefault(module_name(str(task.__module__)), []).append(task)
    return found


def is_named_queue(app: Quorate, queue: str) -> bool:
    """Every program may have `default`, so that queue identifies none. A workflow's schedule uses its name."""
    return queue != "default" and queue in app.declared_queues() | {kind.name for kind in app.kinds.values()}


def is_imported(module: str) -> bool:
    """A worker may import only a part of its program. It cannot tell what the other modules declare."""
    return module in sys.modules or module == module_name("__main__")


def module_name(module: str) -> str:
    return Path(getattr(sys.modules[module], "__file__", module)).stem if module == "__main__" else module

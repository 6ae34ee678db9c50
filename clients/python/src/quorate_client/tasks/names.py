"""The names of tasks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from ..current import framework
from ..values.parameters import innermost

T = TypeVar("T")


def default_name(function: Callable[..., Any]) -> str:
    named = function if hasattr(function, "__name__") else innermost(function)
    name: str = getattr(named, "__name__", type(named).__name__)
    return f"{named.__module__}.{name}" if framework.current.qualifies_names else name


def find(functions: Mapping[str, T], name: str) -> T | None:
    """The function of a task. Where names include the module, a name without it counts if only one function has it."""
    if name in functions or not framework.current.qualifies_names:
        return functions.get(name)
    found = [function for full, function in functions.items() if full.rpartition(".")[2] == name]
    return found[0] if len(found) == 1 else None

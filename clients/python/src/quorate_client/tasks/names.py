"""The names of tasks."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from ..current import framework
from ..values.parameters import innermost

T = TypeVar("T")


def default_name(function: Callable[..., Any]) -> str:
    named = function if hasattr(function, "__name__") else innermost(function)
    name: str = getattr(named, "__name__", type(named).__name__)
    return f"{named.__module__}.{name}" if framework.current.qualifies_names else name


def check_unambiguous(name: str, declared: Callable[..., Any], function: Callable[..., Any]) -> None:
    """Raises `ValueError` unless `function` is a new declaration of `declared`."""
    if declared.__module__ != function.__module__:
        raise ValueError(f"`{declared.__module__}` has a task `{name}`, too; give one of them another name=")
    if getattr(declared, "__code__", 0) is getattr(function, "__code__", 1) and _hidden(declared) != _hidden(function):
        raise ValueError(f"two tasks are called `{name}`; use functools.wraps in their decorator, or give them a name=")


def _hidden(wrapper: Any) -> list[str]:
    """The functions that a decorator without `functools.wraps` has wrapped."""
    names = []
    for cell in () if hasattr(wrapper, "__wrapped__") else wrapper.__closure__ or ():
        with contextlib.suppress(ValueError):  # The variable has no value yet.
            if inspect.isfunction(cell.cell_contents):
                names.append(cell.cell_contents.__name__)
    return names


def find(functions: Mapping[str, T], name: str) -> T | None:
    """The function of a task. Where names include the module, a name without it counts if only one function has it."""
    if name in functions or not framework.current.qualifies_names:
        return functions.get(name)
    found = [function for full, function in functions.items() if full.rpartition(".")[2] == name]
    return found[0] if len(found) == 1 else None

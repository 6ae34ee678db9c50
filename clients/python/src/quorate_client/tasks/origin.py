"""`Origin` tells a repeated declaration from another function or class with the same name."""

from __future__ import annotations

import functools
import inspect
from types import CodeType
from typing import Any

from ..values.parameters import innermost


class Origin:
    """A declared function or class, and the module whose import has declared it. Create it during the declaration."""

    def __init__(self, declared: Any, options: object = None) -> None:
        self._declared = declared
        self._options = options
        self._module, self._module_code = running_module()
        named = declared if hasattr(declared, "__qualname__") else innermost(declared)
        self._path = f"{named.__module__}.{getattr(named, '__qualname__', type(named).__qualname__)}"

    def check_replaces(self, earlier: Origin | None, what: str) -> None:
        """Raises `ValueError` unless both declare the same code. `what` is a text such as "the task `send`"."""
        if earlier is None or self._is_repeat_of(earlier) or self._is_reload_of(earlier):
            return
        if self._path != earlier._path:
            raise ValueError(f"both `{earlier._path}` and `{self._path}` are {what}; give one of them another name=")
        advice = "give each its own name=, or use functools.wraps if a decorator hides their names"
        raise ValueError(f"two different objects called `{self._path}` are {what}; {advice}")

    def _is_repeat_of(self, earlier: Origin) -> bool:
        """True for the same object, and if the same statement runs again with the same values."""
        if self._declared is earlier._declared:
            return True
        parts, earlier_parts = _parts(self._declared), _parts(earlier._declared)
        return self._options == earlier._options and list(map(id, parts)) == list(map(id, earlier_parts))

    def _is_reload_of(self, earlier: Origin) -> bool:
        """True if the module runs again, as after `importlib.reload` or in a notebook."""
        is_same_place = self._module == earlier._module and self._path == earlier._path
        return is_same_place and self._module_code is not earlier._module_code


def running_module() -> tuple[str, CodeType | None]:
    """The name and the code of the innermost module whose top level is running in this thread."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_code.co_name != "<module>":
        frame = frame.f_back
    return ("__main__", None) if frame is None else (frame.f_globals.get("__name__", "__main__"), frame.f_code)


def _parts(declared: Any) -> list[Any]:
    """The objects that decide what a call does. Equal objects are not enough, because they may change later."""
    if inspect.ismethod(declared):
        return [declared.__func__, declared.__self__]
    if isinstance(declared, functools.partial):
        return [*_parts(declared.func), *declared.args, *declared.keywords, *declared.keywords.values()]
    if not inspect.isfunction(declared):
        return [declared]
    try:
        captured = [cell.cell_contents for cell in declared.__closure__ or ()]
    except ValueError:  # A variable has no value yet.
        return [declared]
    defaults = *(declared.__defaults__ or ()), *(declared.__kwdefaults__ or {}).values()
    return [declared.__code__, declared.__globals__, *captured, *defaults]

"""Finds the functions that share memory with other tasks, so that they stay in one process.

In separate processes, one lock or counter would silently become several. This module reads the source of a function,
and of the program's own functions that it names. It runs none of that code. `libraries` judges other objects.
"""

from __future__ import annotations

import ast
import functools
import inspect
import itertools
import sys
import sysconfig
import threading
import types
from collections import abc
from collections.abc import Hashable, Iterator, Mapping
from typing import Any, NamedTuple

from ..tasks.task import Task
from .libraries import State, state_of

_CONTAINERS = (abc.MutableMapping, abc.MutableSequence, abc.MutableSet)
_CHANGING_METHODS = {
    *("append", "appendleft", "extend", "extendleft", "insert", "add", "update", "setdefault", "subtract"),
    *("pop", "popleft", "popitem", "remove", "discard", "clear", "rotate", "sort", "reverse"),
}
_SYNCHRONIZING_MODULES = ("_thread", "threading", "_queue", "queue", "asyncio.locks", "asyncio.queues")
_LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))
_MISSING = object()


class _Variable(NamedTuple):
    key: Hashable
    """The same for all code that names this variable."""
    value: Any
    owner: Any = None
    """The object that has it as an attribute."""


class _Use(NamedTuple):
    key: Hashable
    text: str
    is_change: bool
    is_copy: bool = False
    """True for a library's object of which each process has its own."""


class _Code(NamedTuple):
    uses: list[_Use]
    callees: list[tuple[Any, Any]]
    """Functions, each with its `self`."""


class Variables(NamedTuple):
    """Both have the name of one variable for each task that uses one."""

    shared: dict[str, str]
    """Locks, variables that some task changes, and objects of libraries that may have state."""
    copied: dict[str, str]
    """Connections and clients."""


def shared_variables(tasks: Mapping[str, Task[..., Any, Any]]) -> dict[str, str]:
    return variables_of(tasks).shared


def variables_of(tasks: Mapping[str, Task[..., Any, Any]]) -> Variables:
    reader = _Reader({str(task.__module__).partition(".")[0] for task in tasks.values()})
    uses = {name: list(reader.reachable_uses(task.function)) for name, task in tasks.items()}
    changed = {use.key for found in uses.values() for use in found if use.is_change}
    ordered = [(name, use) for name, found in uses.items() for use in reversed(found)]
    shared = {name: use.text for name, use in ordered if use.key in changed}
    return Variables(shared, {name: use.text for name, use in ordered if use.is_copy})


class _Reader:
    def __init__(self, packages: set[str]) -> None:
        """`packages` count as the program's own even if they are installed among the libraries."""
        self._packages = packages
        self._read: dict[tuple[int, int], _Code] = {}

    def reachable_uses(self, function: Any) -> Iterator[_Use]:
        left, seen = list(self._functions_in(function, None)), set()
        while left:
            function, owner = left.pop()
            if (key := (id(function), id(owner))) not in seen:
                seen.add(key)
                code = self._read.get(key) or self._read.setdefault(key, self._code(function, owner))
                yield from code.uses
                left += code.callees

    def _functions_in(self, value: Any, owner: Any) -> Iterator[tuple[Any, Any]]:
        """The program's own functions that run when this value is called, or used in `with`."""
        kind = type(value)
        if kind is functools.partial:
            yield from self._functions_in(value.func, None)
        elif kind is types.MethodType:
            yield from self._functions_in(value.__func__, value.__self__)
        elif kind in (classmethod, staticmethod):
            yield from self._functions_in(value.__func__, owner if kind is classmethod else None)
        elif kind is types.FunctionType:
            if self._is_own(value.__globals__.get("__name__")):
                yield value, owner
            yield from self._functions_in(vars(value).get("__wrapped__"), owner)
        elif not issubclass(kind, type) and self._is_own(kind.__module__):
            for name in ("__call__", "__enter__", "__aenter__"):
                yield from self._functions_in(inspect.getattr_static(kind, name, None), value)

    def _code(self, function: types.FunctionType, owner: Any) -> _Code:
        code, names = _Code([], []), _variables(function, owner)
        for node in _nodes(function):
            if isinstance(node, ast.Name | ast.Attribute) and (found := self._resolve(node, names)):
                text = ast.unparse(node)
                code.uses.append(_Use(found.key, text, not isinstance(node.ctx, ast.Load)))
                state = State.SHARED if _synchronizes(found.value) else state_of(found.value, self._is_own)
                code.uses.append(_Use(id(found.value), text, state is State.SHARED, state is State.COPIED))
                code.callees.extend(self._functions_in(found.value, found.owner))
            changed = _changed_in_place(node)
            if changed and (found := self._resolve(changed, names)) and issubclass(type(found.value), _CONTAINERS):
                code.uses.append(_Use(id(found.value), ast.unparse(changed), True))
            called = self._resolve(node.func, names) if isinstance(node, ast.Call) else None
            if called and type(called.value) is Task:
                code.callees.extend(self._functions_in(called.value.function, None))
        return code

    def _resolve(self, node: ast.AST, names: Mapping[str, _Variable]) -> _Variable | None:
        """The variable that `a` or `a.b.c` names, if it outlives the call."""
        if isinstance(node, ast.Name):
            return names.get(node.id)
        if not isinstance(node, ast.Attribute) or (parent := self._resolve(node.value, names)) is None:
            return None
        holder, kind = parent.value, type(parent.value)
        if kind is types.ModuleType:
            found = _Variable((id(vars(holder)), node.attr), vars(holder).get(node.attr, _MISSING))
            return found if self._is_own(holder.__name__) else None
        named = holder if issubclass(kind, type) else kind
        if issubclass(kind, threading.local) or not (kind is types.SimpleNamespace or self._is_own(named.__module__)):
            return None
        return _Variable((id(holder), node.attr), inspect.getattr_static(holder, node.attr, _MISSING), holder)

    def _is_own(self, module: object) -> bool:
        package = str(module).partition(".")[0]
        return package not in sys.stdlib_module_names and (package in self._packages or not is_library(module))


def is_library(module: object) -> bool:
    """True unless the module with this name has a file outside of Python's installation."""
    file = getattr(sys.modules.get(str(module)), "__file__", None)
    is_client = str(module).partition(".")[0] == "quorate_client"
    return not file or file.startswith(_LIBRARIES) or "-packages" in file or is_client


def _nodes(function: types.FunctionType) -> Iterator[ast.AST]:
    """Yields nothing if the function has no source."""
    try:
        source = inspect.getsource(function.__code__)
        yield from ast.walk(ast.parse(f"if True:\n{source}" if source[:1].isspace() else source))
    except (OSError, SyntaxError):
        return


def _variables(function: types.FunctionType, owner: Any) -> dict[str, _Variable]:
    """The names in a function that stand for something outside of it."""
    code, module = function.__code__, function.__globals__
    codes = [code]
    for one in codes:
        codes += [inner for inner in one.co_consts if isinstance(inner, types.CodeType)]
    outer = {name for one in codes for name in one.co_names}
    outer -= {name for one in codes for name in (*one.co_varnames, *one.co_cellvars)}
    names = {name: _Variable((id(module), name), module.get(name, _MISSING)) for name in outer}
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        try:
            names[name] = _Variable(id(cell), cell.cell_contents)
        except ValueError:
            names[name] = _Variable(id(cell), _MISSING)
    if owner is not None and code.co_argcount:
        names[code.co_varnames[0]] = _Variable(id(owner), owner)
    return names


def _changed_in_place(node: ast.AST) -> ast.AST | None:
    """The `a` of `a[k] = v`, `del a[k]`, `a.append` and `a[k].append`."""
    if isinstance(node, ast.Subscript | ast.Attribute):
        is_method = isinstance(node, ast.Attribute) and node.attr in _CHANGING_METHODS
        if is_method or not isinstance(node.ctx, ast.Load):
            target = node.value
            while isinstance(target, ast.Subscript):
                target = target.value
            return target
    return None


def _synchronizes(value: object) -> bool:
    """True for a lock, a semaphore, an event, a queue and the like. Any use of one concerns other tasks."""
    kind = type(value)
    return kind is itertools.count or (kind.__module__ in _SYNCHRONIZING_MODULES and kind is not threading.local)

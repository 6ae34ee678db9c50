"""Finds the functions that share memory with other tasks, so that they stay in one process.

In separate processes, one lock or counter would silently become several. This module reads the source of a function,
and of the program's own functions that it names. It runs none of that code. `libraries` judges other objects.

Only objects that live outside of the function count, also those from `functools.cache`. Settings, loggers, and clients
such as those of `requests` and `redis` need no sharing. A session is any object with one transaction, such as a
connection, unless the code uses it inside `with lock:`.
"""

from __future__ import annotations

import ast
import enum
import functools
import inspect
import itertools
import re
import sys
import sysconfig
import threading
import types
from collections import abc
from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ..actors.actor import Actor
from ..actors.actor_class import ActorDef
from ..durable.kinds import Kind
from ..tasks.task import Task
from ..workflows.definition import WorkflowDef
from .libraries import State, has_session, has_session_per_thread, names_in_cached, state_of

_CONTAINERS = (abc.MutableMapping, abc.MutableSequence, abc.MutableSet)
_CHANGING_METHODS = {
    *("append", "appendleft", "extend", "extendleft", "insert", "add", "update", "setdefault", "subtract"),
    *("pop", "popleft", "popitem", "remove", "discard", "clear", "rotate", "sort", "reverse"),
}
_SYNCHRONIZING_MODULES = ("_thread", "threading", "_queue", "queue", "asyncio.locks", "asyncio.queues")
_OPENS_SESSION = re.compile("connect|session", re.IGNORECASE)
_LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))
_MISSING = object()


class _Variable(NamedTuple):
    key: Hashable
    """The same for all code that names this variable."""
    value: Any
    owner: Any = None
    """The object that has it as an attribute."""


class _Kind(enum.Enum):
    READ = enum.auto()
    CHANGE = enum.auto()
    WAIT = enum.auto()
    """An event, a queue or the like, with which a task can wait for another one."""
    UNKNOWN = enum.auto()
    COPY = enum.auto()
    SESSION = enum.auto()
    THREAD_SESSION = enum.auto()
    LAZY_SESSION = enum.auto()
    """The code seems to open a session on its first use, and to keep it."""


_KINDS = {State.NONE: _Kind.READ, State.COPIED: _Kind.COPY, State.UNKNOWN: _Kind.UNKNOWN, State.SHARED: _Kind.CHANGE}


class _Use(NamedTuple):
    key: Hashable
    text: str
    kind: _Kind


class _Code(NamedTuple):
    uses: list[_Use]
    methods: set[str]
    """The names of the methods that it calls."""
    callees: list[tuple[Any, Any]]
    """Functions, each with its `self`."""
    actors: set[Kind]
    """The actors whose classes it names."""
    coroutines: list[str]
    """The names of its `async def` functions, including itself."""


class Needs(NamedTuple):
    """The variables outside of a function that it uses. Each field names one of its kind."""

    shared: str | None
    """A lock, a variable that some task changes, or an object that is known to hold data."""
    unknown: str | None
    """A library's object that may have state."""
    copied: str | None
    """A connection or a client."""
    session: str | None
    """A database session or connection that no lock guards."""
    may_wait: bool
    """True if the function may wait for another task."""
    actors: set[Kind]
    """The actors for whose replies it may wait."""


def needs_of(tasks: Mapping[str, Task[..., Any, Any]]) -> dict[str, Needs]:
    reader = _Reader({str(task.__module__) for task in tasks.values()})
    codes = {name: list(reader.reachable_code(task.function)) for name, task in tasks.items()}
    changed = _changed(codes.values())
    return {name: _needs(found, changed, is_async=tasks[name].is_async) for name, found in codes.items()}


def needs_of_kinds(kinds: Iterable[Kind], tasks: Iterable[Task[..., Any, Any]] = ()) -> dict[Kind, Needs]:
    """The needs of the steps of each workflow, and of the methods of each actor. `tasks` may change their variables."""
    kinds = list(dict.fromkeys(kinds))
    reader = _Reader({kind.module for kind in kinds})
    codes = {kind: [code for one in _entries(kind) for code in reader.reachable_code(one)] for kind in kinds}
    of_tasks = [list(reader.reachable_code(task.function)) for task in tasks if kinds]
    changed = _changed([*codes.values(), *of_tasks])
    needs = {}
    for kind, found in codes.items():
        if isinstance(kind, WorkflowDef) and found:
            # The workflow's own function is no step, and only sends to actors.
            found[0] = found[0]._replace(actors=set(), coroutines=found[0].coroutines[1:])
        needs[kind] = _needs(found, changed, is_async=any(code.coroutines for code in found))
    return needs


def uses_session(step: types.FunctionType, module: str, *, is_async: bool) -> bool:
    """`module` is that of the step's workflow."""
    codes = list(_Reader({module}).reachable_code(step))
    return _needs(codes, set(), is_async=is_async).session is not None


def _entries(kind: Kind) -> list[Any]:
    """The functions that the worker calls. An actor's class stands for its `self`."""
    if isinstance(kind, ActorDef):
        functions = [method.task.function for method in kind.methods.values()] + [kind.cls.initial, kind.cls.upgrade]
        return [types.MethodType(function, kind.cls) for function in functions]
    assert isinstance(kind, WorkflowDef)
    return [kind.function]


def _changed(codes: Iterable[list[_Code]]) -> set[Hashable]:
    return {use.key for found in codes for code in found for use in code.uses if use.kind is _Kind.CHANGE}


def _needs(codes: list[_Code], changed: set[Hashable], *, is_async: bool) -> Needs:
    uses = [use for code in codes for use in code.uses]
    methods = {name for code in codes for name in code.methods}
    first = {use.kind: use.text for use in reversed(uses)}
    lazy_session = first.get(_Kind.LAZY_SESSION) if methods & {"commit", "rollback"} else None
    thread_session = first.get(_Kind.THREAD_SESSION) if is_async else None
    sends = methods & {"delay", "apply_async", "send_task", "enqueue_all", "start"}
    return Needs(
        shared=next((use.text for use in uses if use.key in changed), None),
        unknown=first.get(_Kind.UNKNOWN),
        copied=first.get(_Kind.COPY),
        session=first.get(_Kind.SESSION) or lazy_session or thread_session,
        may_wait=_Kind.WAIT in first or bool(sends and methods & {"get", "wait", "ready", "status"}),
        actors={actor for code in codes for actor in code.actors if "call" in methods},
    )


class _Reader:
    def __init__(self, modules: set[str]) -> None:
        """The packages of `modules` count as the program's own even if they are installed among the libraries."""
        self._modules = modules
        self._packages = {module.partition(".")[0] for module in modules}
        self._read: dict[tuple[int, int], _Code] = {}

    def reachable_code(self, function: Any) -> Iterator[_Code]:
        left, seen = list(self._functions_in(function, None)), set()
        while left:
            function, owner = left.pop()
            if (key := (id(function), id(owner))) not in seen:
                seen.add(key)
                code = self._read.get(key) or self._read.setdefault(key, self._code(function, owner))
                yield code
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
        code, names = _Code([], set(), [], set(), []), _variables(function, owner)
        guarded: set[ast.AST] = set()
        for node in _nodes(function):
            if isinstance(node, ast.AsyncFunctionDef):
                code.coroutines.append(node.name)
            if isinstance(node, ast.With | ast.AsyncWith) and self._takes_lock(node, names):
                guarded.update(ast.walk(node))
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and not _is_lookup(node):
                code.methods.add(node.func.attr)
            if isinstance(node, ast.Name | ast.Attribute) and (found := self._resolve(node, names)):
                text = ast.unparse(node)
                code.uses.append(_Use(found.key, text, _Kind.READ if isinstance(node.ctx, ast.Load) else _Kind.CHANGE))
                kinds = self._kinds_of(found.value, is_guarded=node in guarded)
                code.uses.extend(_Use(id(found.value), text, kind) for kind in kinds)
                code.callees.extend(self._functions_in(found.value, found.owner))
                if found.value is not owner and (actor := _actor_of(found.value)):
                    code.actors.add(actor)
            if (opened := _opened_session(node)) and (found := self._resolve(opened, names)):
                code.uses.append(_Use(found.key, ast.unparse(opened), _Kind.LAZY_SESSION))
            changed = _changed_in_place(node)
            if changed and (found := self._resolve(changed, names)) and issubclass(type(found.value), _CONTAINERS):
                code.uses.append(_Use(id(found.value), ast.unparse(changed), _Kind.CHANGE))
            called = self._resolve(_callee(node), names) if isinstance(node, ast.Call) else None
            if called and type(called.value) is Task:
                code.callees.extend(self._functions_in(called.value.function, None))
        if str(function.__globals__.get("__name__")).startswith("quorate_client."):
            # The client's code around a consumer waits for no other task.
            code.methods.clear()
        return code

    def _kinds_of(self, value: Any, *, is_guarded: bool) -> Iterator[_Kind]:
        if _synchronizes(value):
            yield _Kind.CHANGE
            if not any(word in type(value).__name__.lower() for word in ("lock", "semaphore", "count")):
                yield _Kind.WAIT
            return
        yield _KINDS[state_of(value, self._is_own)]
        if not is_guarded and has_session(value, self._is_own):
            yield _Kind.SESSION
        if not is_guarded and has_session_per_thread(value):
            yield _Kind.THREAD_SESSION
        if not is_guarded and any(map(_OPENS_SESSION.search, names_in_cached(value, self._is_own))):
            yield _Kind.LAZY_SESSION

    def _takes_lock(self, node: ast.With | ast.AsyncWith, names: Mapping[str, _Variable]) -> bool:
        values = (found.value for item in node.items if (found := self._resolve(item.context_expr, names)))
        return any(_synchronizes(value) and "lock" in type(value).__name__.lower() for value in values)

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
        value = inspect.getattr_static(holder, node.attr, _MISSING)
        # Each message has its own instance of an actor, so only the attributes of the class outlive it.
        if value is _MISSING and _actor_of(holder):
            return None
        return _Variable((id(holder), node.attr), value, holder)

    def _is_own(self, module: object) -> bool:
        package = str(module).partition(".")[0]
        if package == "quorate_client":
            # The task of a consumer leads to the program's function. The rest of the client is a library.
            return module in self._modules
        return package not in sys.stdlib_module_names and (package in self._packages or not is_library(module))


def is_library(module: object) -> bool:
    """True unless the module with this name has a file outside of Python's installation."""
    file = getattr(sys.modules.get(str(module)), "__file__", None)
    is_client = str(module).partition(".")[0] == "quorate_client"
    return not file or file.startswith(_LIBRARIES) or "-packages" in file or is_client


def _actor_of(value: Any) -> Kind | None:
    """The definition, if the value is the class of an actor."""
    is_actor = issubclass(type(value), type) and Actor in value.__mro__
    return getattr(value, "_definition", None) if is_actor else None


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


def _callee(call: ast.Call) -> ast.AST:
    """The `f` of `f()`, `ctx.step(f)` and `ctx.on_failure(f)`."""
    return call.args[0] if call.args and getattr(call.func, "attr", None) in ("step", "on_failure") else call.func


def _is_lookup(call: ast.Call) -> bool:
    """Tells `prices.get("mug")` from `result.get()`, `result.get(10)` and `result.get(timeout=10)`."""
    if not call.args or getattr(call.func, "attr", None) != "get":
        return False
    return not (isinstance(call.args[0], ast.Constant) and isinstance(call.args[0].value, int | float))


def _opened_session(node: ast.AST) -> ast.AST | None:
    """The `a` of `a = connect(…)` and `a = Session()`."""
    if isinstance(node, ast.Assign) and isinstance(node.value, ast.Call):
        return node.targets[0] if _OPENS_SESSION.search(ast.unparse(node.value.func)) else None
    return None


def _synchronizes(value: object) -> bool:
    """True for a lock, a semaphore, an event, a queue and the like. Any use of one concerns other tasks."""
    kind = type(value)
    return kind is itertools.count or (kind.__module__ in _SYNCHRONIZING_MODULES and kind is not threading.local)

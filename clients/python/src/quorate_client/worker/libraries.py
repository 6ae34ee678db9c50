"""Judges the objects of libraries that tasks use. The worker cannot see if a call changes such an object.

Tasks may rely on having the same object. So one of an unknown kind keeps its tasks in one process.
"""

from __future__ import annotations

import contextlib
import contextvars
import enum
import functools
import itertools
import sys
import threading
import types
from collections import abc
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any


class State(enum.IntEnum):
    NONE = 0
    """A copy does the same as the original."""
    COPIED = 1
    """Each process has its own. Its state is in a server, or threads could not share it."""
    UNKNOWN = 2
    """It may have state that tasks share."""
    SHARED = 3
    """Its tasks stay in one process."""


_WITHOUT_STATE = {
    *("abc", "argparse", "builtins", "collections", "configparser", "_contextvars", "datetime", "decimal", "enum"),
    *("fractions", "functools", "ipaddress", "json", "logging", "numbers", "operator", "os", "pathlib", "re", "ssl"),
    *("string", "_struct", "tempfile", "types", "typing", "urllib", "uuid", "zoneinfo"),
    *("asgiref", "dateutil", "django", "jinja2", "loguru", "opentelemetry", "pydantic", "pydantic_settings", "pytz"),
    *("quorate_client", "sentry_sdk", "structlog", "typing_extensions"),
}
"""Packages of values, settings and loggers. The worker reads the use of Python's own containers from the source."""

_CLIENTS = {
    *("asyncio", "ftplib", "http", "imaplib", "smtplib", "socket", "uvloop"),
    *("aiohttp", "asyncpg", "boto3", "botocore", "celery", "flask", "flask_mail", "flask_sqlalchemy", "grpc"),
    *("httpx", "MySQLdb"),
    *("mysql", "peewee", "pika", "psycopg", "psycopg2", "psycopg_pool", "pymongo", "pymysql", "redis", "requests"),
    *("sqlalchemy", "sqlmodel", "stripe", "urllib3", "werkzeug"),
}
"""Packages of connections and clients."""

_CACHED = type(functools.cache(print))
_ITEMS_MAX = 100
"""Items of a container that are looked at."""


def state_of(value: Any, is_own: Callable[[object], bool]) -> State:
    """`is_own` tells the program's modules from libraries. It looks only at types, so no lazy object is loaded."""
    return max((_of_object(item, is_own) for item in _items(value)), default=State.NONE)


def has_session(value: Any, is_own: Callable[[object], bool]) -> bool:
    """True for a library's object with one transaction, such as a connection, its cursor, or a session of an ORM."""
    return any(_is_session(item, is_own) for item in _items(value))


def has_session_per_thread(value: Any) -> bool:
    """True for SQLAlchemy's usual `scoped_session`. All `async def` functions of a process get the same session."""
    is_scoped = type(value).__name__ == "scoped_session"
    return is_scoped and type(vars(value).get("registry")).__name__ == "ThreadLocalRegistry"


def names_in_cached(value: Any, is_own: Callable[[object], bool]) -> tuple[str, ...]:
    """The names in a cached function of the program that has no parameters, and so makes one object for all tasks."""
    code = getattr(value.__wrapped__, "__code__", None) if type(value) is _CACHED else None
    return () if code is None or code.co_argcount or not is_own(value.__wrapped__.__module__) else code.co_names


def _items(value: Any) -> Iterable[Any]:
    """The first items of a container, or else the value itself."""
    if type(value) in (dict, list, tuple):
        return itertools.islice(value.values() if type(value) is dict else value, _ITEMS_MAX)
    return [value]


def _is_session(value: Any, is_own: Callable[[object], bool]) -> bool:
    if type(value) is contextvars.ContextVar:
        value = value.get(None)
    kind = _library_base(type(value), is_own)
    if hasattr(kind, "fetchone") and hasattr(kind, "connection"):
        return _is_session(value.connection, is_own)
    # These have one session for each thread or asyncio task.
    is_registry = kind.__name__.endswith("scoped_session") or kind.__module__.startswith(("peewee", "playhouse"))
    if is_registry or not (hasattr(kind, "commit") and hasattr(kind, "rollback")):
        return False
    with contextlib.suppress(Exception):  # The connection may be closed, or belong to another thread.
        if kind.__module__ == "sqlite3" and value.isolation_level is None:
            return False
        return getattr(value, "autocommit", False) is not True
    return False


def _of_object(value: Any, is_own: Callable[[object], bool]) -> State:
    kind = type(value)
    if kind is _CACHED:
        return _of_cached(value.__wrapped__, is_own)
    if issubclass(kind, type | types.ModuleType | enum.Enum | threading.local) or hasattr(kind, "__get__"):
        return State.NONE
    if kind.__module__ == "builtins":
        return State.SHARED if issubclass(kind, abc.Iterator) else State.NONE
    if (sqlite := sys.modules.get("sqlite3")) and issubclass(kind, sqlite.Connection | sqlite.Cursor):
        return _of_sqlite(value.connection if issubclass(kind, sqlite.Cursor) else value)
    if kind.__name__ == "ConnectionProxy" and type(vars(value).get("_connections")).__name__ == "CacheHandler":
        backend = value._connections.settings.get(value._alias, {}).get("BACKEND", "")
        return State.SHARED if backend.endswith(".LocMemCache") else State.NONE
    return _of_class(kind, is_own)


def _of_class(kind: type, is_own: Callable[[object], bool]) -> State:
    return _of_package(_library_base(kind, is_own).__module__)


def _library_base(kind: type, is_own: Callable[[object], bool]) -> type:
    """A class of the program counts as its first base from a library."""
    return next(base for base in kind.__mro__ if not is_own(base.__module__))


def _of_package(module: str) -> State:
    package = module.partition(".")[0]
    return State.NONE if package in _WITHOUT_STATE else State.COPIED if package in _CLIENTS else State.UNKNOWN


def _of_sqlite(connection: Any) -> State:
    """Without `check_same_thread=False`, it would not work in the threads of a shared process."""
    with ThreadPoolExecutor(1) as other_thread:
        refusal = other_thread.submit(lambda: connection.cursor().close()).exception()
    return State.COPIED if refusal else State.SHARED


def _of_cached(function: Any, is_own: Callable[[object], bool]) -> State:
    """A cached function without parameters makes one object for all tasks. The names in it hint at its kind."""
    code = getattr(function, "__code__", None)
    if code is None or code.co_argcount or not is_own(function.__module__):
        return State.NONE
    named = [function.__globals__.get(name) for name in code.co_names]
    modules = [one.__name__ for one in named if type(one) is types.ModuleType]
    modules += [str(one.__module__) for one in named if type(one) in (types.FunctionType, types.BuiltinFunctionType)]
    classes = [one for one in named if issubclass(type(one), type)]
    states = {_of_package(module) for module in modules} | {_of_class(one, is_own) for one in classes}
    is_thread_bound = any("sqlite3" in one for one in modules) and "check_same_thread" not in repr(code.co_consts)
    if State.COPIED in states or is_thread_bound:
        return State.COPIED
    is_settings = any(base.__module__.startswith("pydantic") for one in classes for base in one.__mro__)
    return State.NONE if is_settings else State.UNKNOWN

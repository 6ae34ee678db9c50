"""`Kind`: what the declarations of workflows and actors have in common."""

from __future__ import annotations

import re
import zlib
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Protocol, TypeVar, cast
from urllib.parse import quote

from ..api.modes import call_either
from ..current import framework
from ..tasks.origin import Origin
from ..tasks.result import has_loop
from ..tasks.task import TaskApp
from ..transport.client import Client
from ..transport.http import Caller, run_blocking
from ..values.either import Either

T = TypeVar("T")

_NAME = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_KEY = re.compile(r"[!-.0-~]{1,180}")


class KindApp(TaskApp, Protocol):
    """The part of `Quorate` that a workflow or an actor needs."""

    kinds: dict[str, Kind]


class Kind:
    """Each of its lanes is a kind of its own in the cluster, and lives on one shard."""

    def __init__(self, app: KindApp, name: str, *, module: str, version: int, lanes: int) -> None:
        if version < 1 or lanes < 1:
            raise ValueError(f"`version` and `lanes` of `{name}` must be at least 1")
        self.app: Any = app
        """The whole `Quorate` object."""
        self.name = name
        self.module = module
        self.version = version
        self.lanes = lane_names(name, lanes)
        self.origin: Origin | None = None
        if not is_kind_name(self.lanes[-1]):
            raise ValueError(f"`{self.lanes[-1]}` is no name of a kind; use up to 64 letters, digits, `_`, `.` and `-`")

    def lane_of(self, key: str) -> str:
        """Raises `ValueError` for a key that the cluster would refuse."""
        if not isinstance(key, str) or not _KEY.fullmatch(key):
            raise ValueError(f"{key!r} is no key of `{self.name}`; use 1 to 180 visible ASCII characters without `/`")
        return self.lanes[zlib.crc32(key.encode()) % len(self.lanes)]

    def declare(self, declared: object) -> None:
        """Adds it to its app. Raises `ValueError` if another function or class has its name or one of its lanes."""
        self.origin = Origin(declared)
        self.check_name(self.app.kinds)
        self.register()

    def check_name(self, kinds: Mapping[str, Kind]) -> None:
        for lane, other in kinds.items():
            if other.name != self.name and lane in self.lanes:
                raise ValueError(
                    f"both `{other.name}` and `{self.name}` need the kind `{lane}`; give one another name="
                )
            if other.name == self.name and self.origin is not None:
                self.origin.check_replaces(other.origin, f"the workflow or actor `{self.name}`")

    def register(self) -> None:
        """Takes the place of an earlier declaration."""
        kinds: dict[str, Kind] = self.app.kinds
        for lane in [lane for lane, other in kinds.items() if other.name == self.name and lane not in self.lanes]:
            del kinds[lane]
        kinds.update(dict.fromkeys(self.lanes, self))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"


def lane_names(name: str, lanes: int) -> list[str]:
    return [name] if lanes == 1 else [f"{name}.{number}" for number in range(lanes)]


def is_kind_name(name: str) -> bool:
    return _NAME.fullmatch(name) is not None


def path_of(*parts: str) -> str:
    return "/v1/" + "/".join(quote(part, safe="") for part in parts)


def either(app: Client, request: Callable[[Caller], Coroutine[Any, Any, T]]) -> Either[T]:
    """Returns the request to be awaited. In code without an event loop it blocks, and returns the answer itself."""
    return cast("Either[T]", request(app.caller) if has_loop() else run_blocking(request(app.sync.caller)))


def either_write(app: Client, request: Callable[[Caller], Coroutine[Any, Any, T]]) -> Either[T]:
    """Like `either`. The request is also sent if its `await` is missing."""
    return cast("Either[T]", call_either(app, request)) if has_loop() else either(app, request)


def at_once(answer: T) -> Either[T]:
    """Like `either`, without a request."""

    async def answered() -> T:
        return answer

    return cast("Either[T]", answered() if has_loop() else answer)


def after_commit(app: Client, request: Callable[[Caller], Coroutine[Any, Any, object]], answer: T) -> Either[T]:
    """Like `either`, for a write whose answer is known. Like `delay()`, it waits for an open transaction of Django."""

    async def send(caller: Caller) -> T:
        await request(caller)
        return answer

    def send_later() -> None:
        run_blocking(send(app.sync.caller))

    if not has_loop() and framework.current.after_commit(send_later):
        return cast("Either[T]", answer)
    return either_write(app, send)

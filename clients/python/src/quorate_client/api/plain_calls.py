"""Lets code without an event loop call `app.tasks.cancel(id)` and its like, which would otherwise do nothing."""

from __future__ import annotations

import asyncio
import functools
import inspect
import sys
from collections.abc import Callable, Coroutine, Generator
from typing import Any, NoReturn, TypeVar

T = TypeVar("T")


def also_blocking(resource: T, blocking: Callable[[], object]) -> T:
    """Without an event loop, each method of `resource` calls the method of that name in `blocking()`."""
    for name, method in inspect.getmembers(resource, inspect.iscoroutinefunction):
        setattr(resource, name, _either(method, blocking))
    return resource


def _either(method: Callable[..., Any], blocking: Callable[[], object]) -> Any:
    @functools.wraps(method)
    def call(*args: Any, **kwargs: Any) -> Any:
        if asyncio._get_running_loop() is not None:
            return method(*args, **kwargs)
        return _Answer(getattr(blocking(), method.__name__)(*args, **kwargs))

    # `unittest.mock` and asgiref must still take it for an `async def` function.
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(call)
    else:
        vars(call)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return call


class _Answer(dict[str, Any], Coroutine[Any, Any, Any]):
    """The answer, and also a coroutine that returns it. `asyncio.run(app.tasks.get(id))` calls without a loop, too."""

    def __init__(self, answer: dict[str, Any] | None) -> None:
        super().__init__(answer or {})
        self._answer = answer

    def __hash__(self) -> int:  # type: ignore[override] # `asyncio.gather` needs it
        return id(self)

    def __await__(self) -> Generator[Any, None, Any]:
        yield from ()
        return self._answer

    def send(self, value: Any) -> NoReturn:
        raise StopIteration(self._answer)

    def throw(self, error: Any, *_: Any) -> NoReturn:  # type: ignore[override, unused-ignore]
        raise error

    def close(self) -> None:
        pass

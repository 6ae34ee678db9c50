"""`Pending`: a call in an event loop that gives no false answer and loses no write if its `await` is missing."""

from __future__ import annotations

import asyncio
import contextvars
import logging
import types
import warnings
from collections.abc import Callable, Coroutine, Generator
from typing import Any, NoReturn, TypeVar

T = TypeVar("T")

log = logging.getLogger("quorate")


class Pending(Coroutine[Any, Any, T]):
    """A coroutine that refuses to stand for its result in a condition or a comparison.

    `if_dropped` makes the same call, and blocks. It runs if the program drops the coroutine before its next `await`, as
    plain code does that `async def` code has called. A coroutine that the program keeps for longer was meant to be
    awaited, so an error or a cancellation that drops it also prevents its call.
    """

    def __init__(self, coroutine: Coroutine[Any, Any, T], *, if_dropped: Callable[[], object] | None = None) -> None:
        self._coroutine = coroutine
        self._if_dropped: list[tuple[contextvars.Context, Callable[[], object]]] = []
        """A list, so that the event loop can clear it without keeping this object alive."""
        if if_dropped is not None:
            self._if_dropped.append((contextvars.copy_context(), if_dropped))
            asyncio.get_running_loop().call_soon(self._if_dropped.clear)

    def __await__(self) -> Generator[Any, None, T]:
        return self._taken().__await__()

    def send(self, value: Any, /) -> Any:
        return self._taken().send(value)

    def throw(self, *error: Any) -> Any:
        return self._taken().throw(*error)

    def close(self) -> None:
        self._taken().close()

    def __getattr__(self, name: str) -> Any:
        """asyncio and AnyIO read attributes such as `cr_frame`."""
        return getattr(object.__getattribute__(self, "_coroutine"), name)

    @property  # type: ignore[misc] # nothing assigns it
    def __class__(self) -> type:
        """Some libraries await only what `inspect.iscoroutine` accepts."""
        return types.CoroutineType

    def __bool__(self) -> NoReturn:
        self._refuse()

    def __eq__(self, other: object) -> bool:
        if other is None or isinstance(other, str | int | float | dict | list | tuple):
            self._refuse()
        return self is other

    __hash__ = object.__hash__

    def __del__(self) -> None:
        if not self._if_dropped:
            return
        context, call = self._if_dropped[0]
        self.close()
        try:
            context.run(call)
        except Exception:
            log.exception("a call without `await` has failed")
        warnings.warn(
            "a call without `await` has blocked the event loop, and its errors are only logged",
            RuntimeWarning,
            stacklevel=2,
        )

    def _taken(self) -> Coroutine[Any, Any, T]:
        self._if_dropped.clear()
        return self._coroutine

    def _refuse(self) -> NoReturn:
        self.close()
        raise TypeError("this call needs `await`, because an event loop is running")

"""The type of a call that asynchronous code awaits, and that blocks in plain code.

A type checker cannot know if an event loop runs. `Either[T]` gives `T` when it is awaited. Without `await` it is
accepted wherever a value is, so plain code needs no cast.
"""

from __future__ import annotations

from collections.abc import Coroutine, Generator
from typing import TYPE_CHECKING, Any, TypeVar

T_co = TypeVar("T_co", covariant=True)

if TYPE_CHECKING:

    class Either(Coroutine[Any, Any, T_co], Any):  # type: ignore[misc] # `Any` as a base is its purpose
        def __await__(self) -> Generator[Any, None, T_co]: ...

else:
    Either = Coroutine[Any, Any, T_co]

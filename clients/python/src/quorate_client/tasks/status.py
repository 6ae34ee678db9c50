"""Refuses Celery's checks of a status, which would always be false here.

In Celery `status` is a property, and its values are names such as `"SUCCESS"`.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, NoReturn, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])

_ADVICE = (
    'write result.status() == "succeeded": `status` is a method, and its other values are '
    '"scheduled", "queued", "running", "failed" and "cancelled"'
)


class Status(str):
    """The status of a task. Comparing it with a name in upper case raises `TypeError`."""

    def __eq__(self, other: object) -> bool:
        if isinstance(other, str) and other.isupper():
            raise TypeError(f'no task has the status "{other}"; {_ADVICE}')
        return super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


def must_be_called(method: F) -> F:
    return cast(F, _Method(method))


class _Method:
    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function

    def __get__(self, result: object, owner: object = None) -> Callable[..., Any]:
        return self._function if result is None else _Bound(self._function, result)


class _Bound(functools.partial[Any]):
    def __eq__(self, other: object) -> bool:
        if isinstance(other, str):
            raise TypeError(_ADVICE)
        return isinstance(other, _Bound) and self.args == other.args

    def __hash__(self) -> NoReturn:
        """`result.status in READY_STATES` asks only for this."""
        raise TypeError(_ADVICE)

    def __str__(self) -> NoReturn:
        raise TypeError(_ADVICE)

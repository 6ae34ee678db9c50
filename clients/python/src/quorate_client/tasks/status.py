"""Refuses `result.status == "SUCCESS"`. In Celery `status` is a property, and here that would always be false."""

from __future__ import annotations

import functools
import warnings
from collections.abc import Callable
from typing import Any, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])

_ADVICE = (
    '`status` is a method: write result.status() == "succeeded". '
    'The other values are "scheduled", "queued", "running", "failed" and "cancelled"'
)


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

    def __hash__(self) -> int:
        """`result.status in READY_STATES` asks only for this. But a method may also be a key, so it only warns."""
        warnings.warn(_ADVICE, RuntimeWarning, stacklevel=2)
        return hash(self.args)

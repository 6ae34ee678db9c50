"""Repeats a call that a client of another release has begun. Its models may have had another form."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import TypeVar

from ..errors import ApiError
from ..values.models import RELEASES, Use

B = TypeVar("B")
R = TypeVar("R")


async def in_any_form(
    send: Callable[[B], Awaitable[R]], body: B, body_of: Callable[[Use], B], uses: Iterable[Use] = RELEASES
) -> R:
    """Sends `body`. If its key belongs to another body, it tries the forms that releases gave to the same values."""
    tried = [body]
    others = (form for form in _forms(body_of, uses) if form not in tried)
    while True:
        try:
            return await send(tried[-1])
        except ApiError as error:
            is_other_body = error.status == 409 or error.code == "idempotency-key-reused"
            if not is_other_body or (other := next(others, None)) is None:
                raise
            tried.append(other)


def _forms(body_of: Callable[[Use], B], uses: Iterable[Use]) -> Iterator[B]:
    for use in uses:
        try:
            yield body_of(use)
        except TypeError:
            # That release refused these values, so it has not begun the call.
            continue

"""Puts the rates that tasks declare into their queues.

A document remembers the rate that the code has last declared for a queue. A worker sets the rate only if its own
declaration differs from that one, so an operator's rate outlasts every restart until the code changes.
"""

from __future__ import annotations

import contextlib
import logging
import math
from collections.abc import Collection
from typing import cast

from ..app import Quorate
from ..consumer import DECLARATIONS
from ..errors import DeclarationError, NotFoundError

log = logging.getLogger("quorate.worker")


def refuse_without_documents(app: Quorate, queues: Collection[str]) -> None:
    """Raises `DeclarationError` if one of these queues has a declared rate."""
    if limited := sorted(app.rates.keys() & set(queues)):
        raise DeclarationError(
            f"the queue `{limited[0]}` has a rate= in the code, so the worker's token needs the scope "
            f"`documents:{DECLARATIONS}`; without it, a worker cannot tell a changed rate= from an operator's rate"
        )


async def declare(app: Quorate, queue: str, rate: float) -> None:
    """Sets the rate, unless an earlier worker has declared the same one."""
    # The document is written last and read first, so the queue has had the rate that the document names.
    declared = await _last_declared(app, queue)
    present = (await app.queues.get(queue)).get("rate_per_second")
    if _is_same(declared, rate):
        if not _is_same(present, rate):
            text = "the queue `%s` keeps %s, which an operator has set; the code declares %s"
            log.warning(text, queue, _describe(present), _describe(rate))
        return
    await app.queues.configure(queue, rate_per_second=rate)
    await app.documents.put(DECLARATIONS, _document(queue), {"rate": rate})
    if not _is_same(present, rate) and not _is_same(present, declared):
        text = "the queue `%s` had %s, and now has %s, which the code declares"
        log.warning(text, queue, _describe(present), _describe(rate))


async def remove(app: Quorate, queue: str, declared: float) -> None:
    """Removes a rate that has left the code. A rate that an operator has set meanwhile stays."""
    with contextlib.suppress(NotFoundError):
        await app.documents.delete(DECLARATIONS, _document(queue))
    if _is_same((await app.queues.get(queue)).get("rate_per_second"), declared):
        await app.queues.configure(queue, rate_per_second=None)
        log.info("the queue `%s` has no rate any more, because no task declares one", queue)


async def _last_declared(app: Quorate, queue: str) -> float | None:
    try:
        found = await app.documents.get(DECLARATIONS, _document(queue))
    except NotFoundError:
        return None
    return cast("dict[str, float]", found)["rate"]


def _document(queue: str) -> str:
    return f"{queue}@rate"


def _is_same(one: float | None, other: float | None) -> bool:
    return one == other if one is None or other is None else math.isclose(one, other)


def _describe(rate: float | None) -> str:
    return "no rate" if rate is None else f"the rate {rate:g}/s"

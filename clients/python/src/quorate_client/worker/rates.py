"""Puts the rates that tasks declare into their queues.

A document remembers the rate that the code has last declared for a queue. A worker sets the rate only if its own
declaration differs from that one, so an operator's rate outlasts every restart until the code changes.
"""

from __future__ import annotations

import contextlib
import logging
import math
from typing import cast

from ..app import Quorate
from ..consumer import DECLARATIONS
from ..errors import NotAllowedError, NotFoundError

log = logging.getLogger("quorate.worker")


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
    advice = ""
    try:
        await app.documents.put(DECLARATIONS, _document(queue), {"rate": rate})
    except (NotFoundError, NotAllowedError):
        advice = f"; a worker keeps an operator's rate only if its token has the scope `documents:{DECLARATIONS}`"
    if not _is_same(present, rate) and not _is_same(present, declared):
        text = "the queue `%s` had %s, and now has %s, which the code declares%s"
        log.warning(text, queue, _describe(present), _describe(rate), advice)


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
    except (NotFoundError, NotAllowedError):
        return None
    return cast("dict[str, float]", found)["rate"]


def _document(queue: str) -> str:
    return f"{queue}@rate"


def _is_same(one: float | None, other: float | None) -> bool:
    return one == other if one is None or other is None else math.isclose(one, other)


def _describe(rate: float | None) -> str:
    return "no rate" if rate is None else f"the rate {rate:g}/s"

"""Waits for the reply of an actor or a workflow."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..errors import InvalidRequestError
from ..tasks.result import pause, waiting_for
from ..transport.http import Caller, prefer
from ..transport.outcome import Write
from ..transport.overload import outlasting_overload
from ..values.envelopes import opened
from .errors import ActorRejectedError


async def reply_to(
    caller: Caller, post: Callable[[int], Awaitable[Any]], *, key: str, kind: str, path: str, timeout: float, late: str
) -> Any:
    """`post` sends the call with the idempotency key `key`, and waits for the given seconds.

    `path` is the run's, and `late` a timeout's text.
    """
    deadline = time.monotonic() + timeout
    try:
        with Write(key) as write:
            with waiting_for(caller, timeout) as wait, outlasting_overload(timeout):
                answer = await post(wait)
            write.took_effect()
            path += f"/replies/{answer.json().get('message')}"
            while answer.status_code == 202:
                if (left := deadline - time.monotonic()) <= 0:
                    raise TimeoutError(f"{late} within {timeout} s")
                if not wait:
                    await pause(caller, left)
                with waiting_for(caller, left) as wait, outlasting_overload(left):
                    answer = await caller.request("GET", path, headers=prefer(wait), wait=wait, queue=kind)
    except InvalidRequestError as error:
        if error.code != "actor-rejected":
            raise
        raise ActorRejectedError(error.problem) from None
    return await opened(caller.codec, answer.json().get("result"))

"""Waits for the reply of an actor or a workflow."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..errors import InvalidRequestError, QuorateError
from ..tasks.result import LAST_ANSWER, pause, waiting_for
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
            reply_path = f"{path}/replies/{answer.json().get('message')}"
            while answer.status_code == 202:
                if (left := deadline - time.monotonic()) <= 0:
                    raise TimeoutError(f"{late} within {timeout} s{await _blocked_note(caller, path)}")
                if not wait:
                    await pause(caller, left)
                with waiting_for(caller, left) as wait, outlasting_overload(left):
                    answer = await caller.request("GET", reply_path, headers=prefer(wait), wait=wait, queue=kind)
    except InvalidRequestError as error:
        if error.code != "actor-rejected":
            raise
        raise ActorRejectedError(error.problem) from None
    return await opened(caller.codec, answer.json().get("result"))


async def _blocked_note(caller: Caller, path: str) -> str:
    """The end of a timeout's text. It is empty unless the node says that the actor or the run is blocked."""
    try:
        info = (await caller.request("GET", path, timeout=min(LAST_ANSWER, caller.timeout))).json()
    except QuorateError:
        return ""
    if info["status"] != "blocked":
        return ""
    if path.startswith("/v1/actors/"):
        return (
            ", because the actor is blocked. The message is stored, so do not send it again. Fix the cause and call "
            "`ref.resume()`, or drop the message that has failed with `ref.resume(skip=True)`. "
            f"The last error: {info.get('last_error')}"
        )
    return (
        ", because the run is blocked. The question is stored. Fix the cause and call `run.resume()`. "
        f"The last error: {info.get('error')}"
    )

"""Requests for tasks that name their hooks."""

from __future__ import annotations

from typing import Any

import httpx

from ..errors import ApiError
from ..transport.http import Caller, decode, encode
from ..transport.wire import Answer

HOOKS = "$hooks"
"""A member of the payload. It names the tasks that the cluster enqueues when this one has ended."""

KEY_REUSED = "idempotency-key-reused"


async def post(caller: Caller, path: str, *, content: bytes, **options: Any) -> Answer | httpx.Response:
    """Sends a task or a batch. The first request with the same idempotency key may have had no hooks."""
    try:
        return await caller.request("POST", path, content=content, **options)
    except ApiError as error:
        # A node of 0.1.5 compares the hooks, too.
        if error.code != KEY_REUSED or HOOKS.encode() not in content:
            raise
    body = decode(content)
    for task in body.get("tasks", [body]):
        task["payload"].pop(HOOKS, None)
    return await caller.request("POST", path, content=encode(body), **options)

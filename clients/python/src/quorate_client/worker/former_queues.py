"""Serves a queue that the app's tasks had before a deploy, while it has tasks and no worker of its own.

Serving every queue that contains a known task would take tasks that were sent to special workers. A former queue is
served when no other worker has served it for 6.5 seconds. An empty one is forgotten after a week.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine
from datetime import datetime
from typing import Any

from ..app import Quorate
from ..errors import QuorateError
from ..types import QueueInfo

log = logging.getLogger("quorate.worker")

SUFFIX = " (former queue)"
"""Follows the name of a worker in such a queue, so that other workers do not take it for one of the queue's own."""

CHECK_SECONDS = 1.0

GONE_SECONDS = 6.5
"""A worker without a task counts as gone after this time. An idle one asks every 5 s."""


async def serve_when_stranded(app: Quorate, queue: str, serve: Callable[[str], Coroutine[Any, Any, None]]) -> None:
    """Runs until it is cancelled."""
    while True:
        await _until(app, queue, _is_stranded)
        log.info("the former queue `%s` has tasks and no worker, so this worker serves it until it is empty", queue)
        serving = asyncio.create_task(serve(queue))
        try:
            await _until(app, queue, lambda info: not _is_stranded(info))
        finally:
            serving.cancel()
            await asyncio.wait([serving])


async def _until(app: Quorate, queue: str, condition: Callable[[QueueInfo], bool]) -> None:
    while True:
        try:
            if condition(await app.queues.get(queue)):
                return
        except QuorateError as error:
            log.debug("the former queue `%s` cannot be read: %s", queue, error)
        await asyncio.sleep(CHECK_SECONDS)


def _is_stranded(queue: QueueInfo) -> bool:
    if "counts" not in queue or not queue["counts"]["queued"]:
        return False
    own = (worker for worker in queue["workers"] if not worker["name"].endswith(SUFFIX))
    return not any(worker["running"] or _age(worker["last_seen"]) < GONE_SECONDS for worker in own)


def _age(text: str) -> float:
    return time.time() - datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()

"""`RetryingCodec` repeats the calls of an app's codec, so that a passing error of its store costs no work."""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..transport.http import decode, encode
from ..values.backoff import backoff
from ..values.envelopes import ValueCodec, WrappedCodec

log = logging.getLogger("quorate.worker")

RETRY_SECONDS = 30.0
"""Time from the first error of a call until the worker gives up."""

RETRY_BEFORE_WORK_SECONDS = 3.0
"""The same while no function has started, so that nothing would be lost."""

ATTEMPTS_MAX = 10
"""Limits the time for which a result that the codec always refuses keeps its slot."""

PAUSE_MIN_SECONDS = 0.02
PAUSE_MAX_SECONDS = 2.0


class RetryingCodec(WrappedCodec):
    """Serves one attempt of a task, or one lease of a run."""

    def __init__(self, codec: ValueCodec, attempts: int = 1) -> None:
        """The encoding gets `RETRY_SECONDS` for each of the `attempts` that a task has left."""
        super().__init__(codec)
        self._encode_seconds = RETRY_SECONDS * min(attempts, ATTEMPTS_MAX)
        self.has_work_begun = False

    async def encode(self, json: Any, /) -> Any:
        encoded = await _retried(super().encode, json, self._encode_seconds)
        encode(encoded)  # raises if the codec has returned no JSON
        return encoded

    async def decode(self, json: Any, /) -> Any:
        seconds = RETRY_SECONDS if self.has_work_begun else RETRY_BEFORE_WORK_SECONDS
        return await _retried(super().decode, json, seconds)


async def _retried(method: Callable[[Any], Awaitable[Any]], json: Any, seconds: float) -> Any:
    # Each call gets a copy, because a codec may change its argument before it fails.
    text = encode(json)
    end = None
    for doublings in itertools.count():
        try:
            return await method(decode(text))
        except Exception as error:
            if end is None:
                log.warning("the codec has failed, and is called again for up to %.0f s: %r", seconds, error)
                end = time.monotonic() + seconds
            elif time.monotonic() >= end:
                raise
        await asyncio.sleep(backoff(PAUSE_MIN_SECONDS, doublings, PAUSE_MAX_SECONDS))

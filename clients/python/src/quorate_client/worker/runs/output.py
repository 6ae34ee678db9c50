"""`Emitter` collects the values that one attempt of a step emits, and turns them into ops."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from typing import Any

from ...durable.values import VALUE_BYTES_MAX
from ...transport.http import decode, encode
from ...values.codecs import plain

PAUSE_SECONDS = 0.1
"""The first value is committed at once. Later ones wait until this time has passed since the last batch."""

OUTPUT_BYTES_MAX = 8 * 1024 * 1024
"""The cluster's limit for a run. The first value beyond it is still sent, so that the readers learn of it."""

BATCH_BYTES_MAX = 32 * 1024
BATCH_VALUES_MAX = 1000


class Emitter:
    def __init__(self, name: str, send: Callable[[dict[str, Any]], None]) -> None:
        """`send` gets each op, in the present event loop."""
        self._name = name
        self._send = send
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._values: list[bytes] = []
        self._bytes = 0
        self._is_due = False
        """True while a call of `_tick` is scheduled."""
        self._is_closed = False

    def emit(self, value: Any) -> None:
        """Any thread may call it."""
        text = encode(plain(value))
        if len(text) > VALUE_BYTES_MAX:
            raise ValueError(f"the emitted value has {len(text)} bytes of JSON; the limit is {VALUE_BYTES_MAX}")
        with self._lock:
            if self._is_closed or self._bytes > OUTPUT_BYTES_MAX:
                return
            self._bytes += len(text)
            self._values.append(text)
            if not self._is_due:
                self._is_due = True
                self._loop.call_soon_threadsafe(self._tick)

    def close(self) -> None:
        """Sends the rest. A thread that outlasts its attempt emits nothing."""
        with self._lock:
            self._is_closed = True
        if self._values:
            self._tick()

    def _tick(self) -> None:
        with self._lock:
            values, self._values = self._values, []
            self._is_due = bool(values)
        batch: list[Any] = []
        size = 0
        for count, text in enumerate(values, start=1):
            batch.append(decode(text))
            size += len(text)
            if size > BATCH_BYTES_MAX or len(batch) == BATCH_VALUES_MAX or count == len(values):
                self._send({"op": "emit", "name": self._name, "values": batch})
                batch, size = [], 0
        if values and not self._is_closed:
            self._loop.call_later(PAUSE_SECONDS, self._tick)

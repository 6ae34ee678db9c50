"""`Question`: a signal whose sender waits for a reply."""

from __future__ import annotations

import copy
from collections.abc import Awaitable
from typing import Any

from ..durable.types import Entry
from ..durable.values import check_size
from ..types import Json
from ..values.codecs import plain
from .playback import Playback

REPLY_BYTES_MAX = 32 * 1024


class Question:
    """The result of `ctx.question`. An ordinary signal of its name becomes one, too, whose reply nobody gets."""

    def __init__(self, playback: Playback, entry: Entry, bytes_max: int) -> None:
        self.data: Any = copy.deepcopy(entry.get("value"))
        self._playback = playback
        self._number = entry.get("question", 0)
        self._label = f"reply:{entry['name']}"
        self._bytes_max = bytes_max
        self._is_answered = False

    def reply(self, value: Json = None) -> Awaitable[None]:
        """The caller's `ask` returns this JSON of at most 32 KiB."""
        check_size("the reply", plain(value), self._bytes_max)
        return self._answer({"value": copy.deepcopy(value)})

    def reject(self, text: str) -> Awaitable[None]:
        """The caller's `ask` raises a `Reject` with this text."""
        check_size("the rejection", str(text), REPLY_BYTES_MAX)
        return self._answer({"error": str(text)})

    def _answer(self, fields: dict[str, Any]) -> Awaitable[None]:
        if self._is_answered:
            raise RuntimeError("this question has got its reply already")
        self._is_answered = True
        op = {"op": "reply", "question": self._number, **fields}
        return self._playback.ask(self._label, self._label, None, op, lambda _: None)

"""`Usage`: the part of a journal's limits that a function has used, for `ctx.should_restart`.

A replay must get the same answer. So only outcomes count that the function has got, and these numbers never change.
"""

from __future__ import annotations

from typing import Any

from ..durable.large import PIECE_BYTES, piece_names
from ..durable.types import Entry
from ..transport.http import encode

RESTART_ENTRIES = 800
RESTART_BYTES = 6 * 1024 * 1024


class Usage:
    def __init__(self) -> None:
        self._entries = 0
        self._bytes = 0
        self._uncounted: list[Entry] = []
        """Most functions never ask, so sizes are computed late."""

    def add(self, entry: Entry) -> None:
        self._uncounted.append(entry)

    def add_pieces(self, data: Any) -> None:
        """Takes the stored form of a value."""
        count = len(piece_names(data))
        self._entries += count
        self._bytes += count * PIECE_BYTES

    def is_high(self) -> bool:
        return self.has_many_bytes() or self._entries >= RESTART_ENTRIES

    def has_many_bytes(self) -> bool:
        while self._uncounted:
            entry = self._uncounted.pop()
            # The cluster keeps the text of a rejection as a value.
            data = entry.get("stored", entry.get("value", entry.get("error")))
            self._entries += 1
            self._bytes += len(encode(data))
            self.add_pieces(data)
        return self._bytes >= RESTART_BYTES

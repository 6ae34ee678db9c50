"""Turns the entries that the cluster has into those that a function gets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ..durable.large import Pieces, fetch_pieces, pieces_in, unpacked
from ..durable.types import Entry
from ..transport.http import Caller
from ..values.envelopes import opened, tag_of


async def opened_entry(caller: Caller, entry: Entry, entries: Mapping[str, Entry], fetched: Pieces) -> Entry:
    """The entry with its plain value. Pieces that it had to read from a child's journal are added to `fetched`."""
    data: Any = entry.get("value")
    if tag_of(data) is None:
        return entry
    if tag_of(data) == "question":
        value = await opened(caller.codec, data.get("data"))
        return cast(Entry, {**entry, "value": value, "question": data.get("number", 0), "stored": data})
    if (pieces := pieces_in(entries, data)) is None:
        pieces = await fetch_pieces(caller, data)
        fetched |= pieces
    return cast(Entry, {**entry, "value": await unpacked(caller, data, pieces), "stored": data})

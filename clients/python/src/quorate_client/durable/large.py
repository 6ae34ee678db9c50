"""Values above the cluster's limit. They are compressed, and kept in pieces, as entries of a journal.

The value's own place has an envelope that names the pieces. Their names contain its hash, so the remains of a crashed
attempt do no harm.

The limit of 64 KiB for one value stays, because the limits of states, commits and leases depend on it. A piece has 63
KiB. The pieces of a child's input or result also count in the journal of its parent.
"""

from __future__ import annotations

import base64
import hashlib
import zlib
from collections.abc import Mapping
from typing import Any

from ..errors import NotFoundError, QuorateError
from ..transport.http import Caller, decode, encode
from ..types import Page
from ..values.envelopes import TAG, opened, sealed, tag_of
from .kinds import path_of
from .types import Entry
from .values import LARGE_BYTES_MAX, VALUE_BYTES_MAX

PIECE = "quorate:piece "
PIECE_BYTES = 63 * 1024

Pieces = dict[str, str]
"""By the names of their entries."""


class LargeValueError(QuorateError, ValueError):
    """A value is above the limit, or its pieces are gone."""


async def packed(caller: Caller, what: str, value: Any) -> tuple[Any, Pieces]:
    """The JSON that stands for a value, and the pieces that have to be stored with it."""
    data = await sealed(caller.codec, value)
    text = encode(data)
    if len(text) <= VALUE_BYTES_MAX:
        return data, {}
    if len(text) > LARGE_BYTES_MAX:
        raise LargeValueError(f"{what} has {len(text)} bytes of JSON; the limit is {LARGE_BYTES_MAX}")
    # The lowest level holds up the event loop for the shortest time.
    compressed = base64.b64encode(zlib.compress(text, 1)).decode()
    envelope: dict[str, Any] = {TAG: "large", "bytes": len(text)}
    if len(compressed) <= PIECE_BYTES:
        return envelope | {"data": compressed}, {}
    pieces = [compressed[at : at + PIECE_BYTES] for at in range(0, len(compressed), PIECE_BYTES)]
    envelope |= {"hash": hashlib.blake2b(compressed.encode(), digest_size=16).hexdigest(), "pieces": len(pieces)}
    return envelope, dict(zip(piece_names(envelope), pieces, strict=True))


def piece_names(data: Any) -> list[str]:
    count = data.get("pieces", 0) if tag_of(data) == "large" else 0
    return [f"{PIECE}{data['hash']} {number}" for number in range(min(count, 2 * LARGE_BYTES_MAX // PIECE_BYTES))]


def pieces_in(entries: Mapping[str, Entry], data: Any) -> Pieces | None:
    """The pieces of an envelope, or `None` if the journal lacks one."""
    found = [entries.get(name) for name in piece_names(data)]
    pieces = {one["name"]: str(one.get("value")) for one in found if one is not None and one["status"] == "done"}
    return pieces if len(pieces) == len(found) else None


async def fetch_pieces(caller: Caller, data: Any) -> Pieces:
    """The pieces of a run's result, from the journal of that run."""
    if not piece_names(data):
        return {}
    kind, key = data.get("run", ("", ""))
    try:
        entries = await read_journal(caller, kind, key, []) if kind else []
    except NotFoundError:
        entries = []
    if (pieces := pieces_in({entry["name"]: entry for entry in entries}, data)) is None:
        raise LargeValueError(f"the pieces of a large value are gone, with the journal of {kind}/{key}")
    return pieces


async def unpacked(caller: Caller, data: Any, pieces: Pieces | None = None) -> Any:
    """Without `pieces`, it reads them from the cluster."""
    if tag_of(data) == "large":
        pieces = await fetch_pieces(caller, data) if pieces is None else pieces
        compressed = base64.b64decode(data.get("data") or "".join(pieces.values()))
        data = decode(zlib.decompressobj().decompress(compressed, LARGE_BYTES_MAX))
    return await opened(caller.codec, data)


async def read_journal(caller: Caller, kind: str, key: str, known: list[Entry]) -> list[Entry]:
    """Reads the rest of a journal that begins with `known`."""
    entries = list(known)
    while True:
        after = {"starting_after": entries[-1]["name"] if entries else None}
        page = await caller.read(Page[Entry], path_of("workflows", kind, key, "journal"), after)
        entries += page["data"]
        if not page["has_more"]:
            return entries

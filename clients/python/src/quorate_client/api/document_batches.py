"""Stores many documents in several requests. An error says how far they came."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ..errors import ApiError, InvalidRequestError, QuorateError
from ..transport.http import Caller, conditions
from ..transport.outcome import Write
from ..types import Json
from .document_json import document_json

BATCH_DOCUMENTS = 500
BATCH_BYTES = 512 << 10
"""A request has at most so many documents, and so many bytes unless it has only one."""

_POSITION = re.compile(r"documents\[(\d+)\]")


class _Entry(NamedTuple):
    id: str
    json: bytes


async def put_in_batches(caller: Caller, path: str, documents: Mapping[str, Json]) -> None:
    # A value that is no JSON must not end the call halfway.
    entries = [_entry(document_id, document) for document_id, document in documents.items()]
    waiting = _batches(entries)[::-1]
    stored: list[str] = []
    try:
        with Write(None) as write:
            while waiting:
                batch = waiting.pop()
                content = b'{"documents":[%s]}' % b",".join(entry.json for entry in batch)
                try:
                    await caller.request("PATCH", path, content=content, headers=conditions(), in_parts=True)
                except InvalidRequestError as error:
                    if error.status != 413 or _refused_id(error, batch) is not None:
                        raise
                    # The node, or a proxy, takes smaller bodies than usual.
                    middle = len(batch) // 2
                    waiting += [batch[middle:], batch[:middle]]
                else:
                    write.took_effect()
                    stored += [entry.id for entry in batch]
    except QuorateError as error:
        _explain(error, stored, batch, len(entries))
        raise


def _entry(document_id: str, document: Json) -> _Entry:
    try:
        return _Entry(document_id, document_json({"id": document_id, "document": document}))
    except (TypeError, ValueError) as error:
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(f"the document {document_id!r} is refused, and none is stored: {error}") from error


def _batches(entries: list[_Entry]) -> list[list[_Entry]]:
    batches: list[list[_Entry]] = []
    size = 0
    for entry in entries:
        if not batches or len(batches[-1]) == BATCH_DOCUMENTS or size + len(entry.json) > BATCH_BYTES:
            batches.append([])
            size = 0
        batches[-1].append(entry)
        size += len(entry.json)
    return batches


def _refused_id(error: InvalidRequestError, batch: list[_Entry]) -> str | None:
    """The document that a node has refused. The node names it by its position in the request."""
    if position := _POSITION.match(error.detail):
        return batch[int(position[1])].id
    return batch[0].id if error.status == 413 and len(batch) == 1 else None


def _explain(error: QuorateError, stored: list[str], batch: list[_Entry], total: int) -> None:
    """Adds the state of the documents to the error of the request with `batch`."""
    error.stored_ids = stored
    progress = [f"The first {len(stored)} of {total} documents are stored, up to {stored[-1]!r}."] if stored else []
    if isinstance(error, InvalidRequestError):
        error.document_id = _refused_id(error, batch)
        progress.append("The others are not." if stored else "No document is stored.")
    else:
        progress.append(f"The documents from {batch[0].id!r} to {batch[-1].id!r} may be stored.")
    if error.document_id is not None:
        progress.insert(0, f"The document {error.document_id!r} is refused.")

    def explained(text: str) -> str:
        # The caller does not know the position in the request.
        named = _POSITION.sub(lambda _: f"documents[{error.document_id!r}]", text, count=1)
        return " ".join([f"{named}.", *progress])

    error.args = (explained(str(error)),)
    if isinstance(error, ApiError):
        error.detail = explained(error.detail)

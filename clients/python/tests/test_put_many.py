"""An error of `put_many` names the refused document and the stored ones."""

from __future__ import annotations

import json
from typing import Any

import httpx
import pytest

from quorate_client import InvalidRequestError, OutcomeUnknownError, Quorate
from quorate_client.errors import ApiError
from quorate_client.transport.http import Caller

SMALL = {f"d{number}": number for number in range(510)}


@pytest.mark.parametrize(
    ("refused", "value", "stored"),
    [("large", "x" * 300_000, 500), ("huge", "x" * 2_000_000, 510), ("no/id", 1, 500)],
    ids=["above the limit of a document", "above the limit of a body", "invalid id"],
)
async def test_error_names_the_document_and_the_stored_ones(
    app: Quorate, refused: str, value: Any, stored: int
) -> None:
    collection = app.collection("refused-" + refused.replace("/", "-"))
    with pytest.raises(InvalidRequestError) as raised:
        await collection.put_many({**SMALL, refused: value, "last": 1})
    error = raised.value
    assert (error.document_id, error.stored_ids) == (refused, list(SMALL)[:stored])
    assert f"document {refused!r} is refused. The first {stored} of 512 documents are stored" in str(error)
    assert await collection.count() == stored


def test_blocking_call_says_that_none_is_stored(app: Quorate) -> None:
    collection = app.sync.collection("none-stored")
    with pytest.raises(InvalidRequestError, match=r"'large' is refused\. No document is stored") as raised:
        collection.put_many({"small": 1, "large": "x" * 300_000})
    assert (raised.value.status, raised.value.stored_ids) == (413, [])
    unfit: dict[str, Any] = {**SMALL, "set": {1}}
    with pytest.raises(TypeError, match="'set' is refused, and none is stored"):
        collection.put_many(unfit)
    assert collection.count() == 0


def test_lower_limit_splits_requests_and_a_lost_quorum_leaves_one_in_doubt(
    app: Quorate, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def request(*_: object, content: bytes, **__: object) -> None:
        ids = [entry["id"] for entry in json.loads(content)["documents"]]
        if len(ids) > 2:
            raise ApiError.of(httpx.Response(413, text="a proxy's page"))
        if "e" in ids:
            raise ApiError.of(httpx.Response(503, json={"code": "no-quorum"}))

    with monkeypatch.context() as patched:
        patched.setattr(Caller, "request", request)
        with pytest.raises(OutcomeUnknownError, match=r"up to 'd'\. The documents from 'e' to 'f' may be") as raised:
            app.sync.documents.put_many("any", dict.fromkeys("abcdefgh", 1))
    assert (raised.value.document_id, raised.value.stored_ids) == (None, list("abcd"))

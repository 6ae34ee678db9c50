"""Erasures through the client."""

import asyncio
import time

import httpx
import pytest
from typing_extensions import get_type_hints

from quorate_client import InvalidRequestError, NotFoundError, erasures


async def test_erasure_redacts_the_order_and_deletes_the_document(app):
    await app.inventory.put("quill", on_hand=1)
    order = await app.orders.place(
        customer_id="erased-ada",
        currency="USD",
        payment_method="pm_card_ok",
        items=[{"sku": "quill", "quantity": 1, "unit_price": 700}],
        email="ada@example.org",
        wait=10,
    )
    await app.documents.put("carts", "erased-ada", {"street": "1 High Street"})
    subject = {"customer_id": "erased-ada", "documents": [("carts", "erased-ada")]}
    listed = await app.erasures.create(dry_run=True, **subject)
    assert [entity["type"] for entity in listed["data"]] == ["document", "order", "payment"]

    erasure = await app.erasures.create(**subject)
    deadline = time.monotonic() + 20
    while (erasure := await app.erasures.get(erasure["id"]))["status"] != "done":
        assert time.monotonic() < deadline, erasure
        await asyncio.sleep(0.02)
    assert (erasure["redacted"], erasure["erased"]) == (2, 1)
    redacted = await app.orders.get(order["id"])
    assert (redacted["total"], redacted["customer_id"], "email" in redacted) == (order["total"], "redacted", False)
    with pytest.raises(NotFoundError):
        await app.documents.get("carts", "erased-ada")
    assert erasure in (await app.erasures.list())["data"]


async def test_document_is_named_by_a_pair_or_by_an_object(app):
    await app.documents.put("carts", "named-ada", {})
    for item in ("carts", "named-ada"), {"collection": "carts", "id": "named-ada"}:
        listed = await app.erasures.create(documents=[item], tasks=None, dry_run=True)
        assert [entity["id"] for entity in listed["data"]] == ["carts:named-ada"]
    for wrong in ("ab", "cd"), "ab", {"carts": "named-ada"}:
        with pytest.raises(TypeError, match="`documents` is a"):
            await app.erasures.create(documents=wrong, dry_run=True)


def test_erasure_of_nothing_is_refused(app):
    with pytest.raises(InvalidRequestError):
        app.sync.erasures.create()


@pytest.mark.parametrize("name", ["AcceptedErasure", "AffectedEntity", "Erasure", "WaitingEntity"])
def test_types_have_the_fields_of_the_api(cluster, name):
    schemas = httpx.get(f"{cluster.urls[0]}/openapi.json").json()["components"]["schemas"]
    assert set(get_type_hints(getattr(erasures, name))) == set(schemas[name]["properties"])

"""Erasures through the client."""

import asyncio
import time

import httpx
import pytest
from typing_extensions import get_type_hints

from conftest import wait_until
from quorate_client import InvalidRequestError, NotFoundError, Quorate
from quorate_client.api import erasures
from quorate_client.testing.node import node_in_memory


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
    subject = {"customer_id": "erased-ada", "documents": [("carts", "erased-ada")], "unshipped": True}
    listed = await app.erasures.create(dry_run=True, **subject)
    assert [entity["type"] for entity in listed["data"]] == ["document", "order", "payment"]
    waiting = await app.erasures.create(customer_id="erased-ada", dry_run=True)
    assert [entity["action"] for entity in waiting["data"]] == ["wait", "redact"]
    by_email = await app.erasures.create(email="ADA@example.org", unshipped=True, dry_run=True)
    assert {"type": "order", "id": order["id"], "action": "redact", "customer_id": "erased-ada"} in by_email["data"]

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


def test_error_for_an_unknown_field_names_the_fields_of_all_apps(cluster):
    refused = httpx.post(f"{cluster.urls[0]}/admin/v1/erasures", json={"document": []})
    assert (refused.status_code, "`documents`" in refused.text, "`dry_run`" in refused.text) == (422, True, True)


def test_node_for_tests_takes_its_retention_from_the_environment(monkeypatch):
    monkeypatch.setenv("QUORATE__SHOP__RETENTION__REDACT_AFTER", "30d")
    monkeypatch.setenv("QUORATE__SHOP__RETENTION__UNSHIPPED", "true")
    with node_in_memory() as url:
        shop, items = Quorate(url).sync, [{"sku": "quill", "quantity": 1, "unit_price": 700}]
        shop.inventory.put("quill", on_hand=1)
        order = shop.orders.place(customer_id="ada", currency="USD", payment_method="pm_card_ok", items=items, wait=10)
        httpx.post(f"{url}/admin/v1/test/clock", json={"advance": "31d"}, timeout=60).raise_for_status()
        wait_until(lambda: shop.orders.get(order["id"])["customer_id"] == "redacted", "the order is redacted")
        shop.close()


@pytest.mark.parametrize("name", ["AcceptedErasure", "AffectedEntity", "Erasure", "WaitingEntity"])
def test_types_have_the_fields_of_the_api(cluster, name):
    schemas = httpx.get(f"{cluster.urls[0]}/openapi.json").json()["components"]["schemas"]
    assert set(get_type_hints(getattr(erasures, name))) == set(schemas[name]["properties"])

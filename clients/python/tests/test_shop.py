"""The typed calls of the shop, and whether their types fit the API."""

import typing

import httpx
import pytest
from typing_extensions import NotRequired, get_type_hints

from quorate_client import ConflictError, NotFoundError, types

USD_20 = {"amount": 2000, "currency": "USD"}


async def test_an_order_from_stock_to_return(app):
    await app.inventory.put("mug", on_hand=10)
    order = await app.orders.place(
        customer_id="alice",
        currency="USD",
        payment_method="pm_card_ok",
        items=[{"sku": "mug", "quantity": 2, "unit_price": 1999}],
        wait=10,
    )
    assert (order["status"], order["total"]) == ("confirmed", {"amount": 3998, "currency": "USD"})
    order = await app.orders.fulfill(order["id"], tracking="1Z")
    with pytest.raises(ConflictError) as refused:
        await app.orders.cancel(order["id"])
    assert (refused.value.code, refused.value.problem["state"]) == ("illegal-transition", "fulfilled")
    order = await app.orders.take_back(order["id"], items=[{"sku": "mug", "quantity": 1}], wait=10)
    assert order["returns"][0]["refund"]["amount"] == 1999
    assert [event["type"] for event in (await app.orders.events(order["id"], limit=2))["data"]] == [
        "order.created",
        "order.reserved",
    ]
    assert (await app.orders.list(customer_id="alice", limit=1))["data"][0]["id"] == order["id"]


async def test_a_confirmation_token_pays_and_a_tracking_number_is_corrected(app):
    await app.inventory.put("jug", on_hand=1)
    items = [{"sku": "jug", "quantity": 1, "unit_price": 900}]
    order = await app.orders.place(
        customer_id="cleo", currency="USD", confirmation_token="ctoken_ok", items=items, wait=10
    )
    [parcel] = (await app.orders.fulfill(order["id"], tracking="1Z0"))["fulfillments"]
    for tracking in ("1Z9", None):
        order = await app.orders.correct_tracking(order["id"], parcel["id"], tracking=tracking)
        assert order["fulfillments"][0].get("tracking") == tracking
    payment = await app.payments.create(amount=USD_20, confirmation_token="ctoken_declined", wait=10)
    assert (payment["status"], payment["reason"]) == ("declined", "card_declined")


async def test_a_cart_becomes_an_order_that_is_paid_by_invoice(app):
    await app.inventory.put("vase", on_hand=2)
    cart = await app.inventory.reserve([{"sku": "vase", "quantity": 2}], ttl="1h")
    order = await app.orders.place(
        customer_id="dora",
        currency="USD",
        payment="external",
        reservation=cart["id"],
        items=[
            {"sku": "vase", "quantity": 2, "unit_price": 1000},
            {"sku": "wrapping", "quantity": 1, "unit_price": 300, "stocked": False},
        ],
        adjustments=[{"type": "tax", "amount": 200, "included": True}],
        wait=30,
    )
    order = await app.orders.record_payment(order["id"], amount=USD_20, reference="transfer 1")
    assert (order["payment_status"], order["amount_due"]["amount"]) == ("due", 300)
    [mistake] = (await app.orders.fulfill(order["id"]))["fulfillments"]
    assert (await app.orders.undo_fulfillment(order["id"], mistake["id"]))["status"] == "confirmed"
    await app.orders.fulfill(order["id"], items=[{"sku": "vase", "quantity": 1}])
    await app.orders.take_back(order["id"], refund={"amount": 100, "currency": "USD"})
    order = await app.orders.cancel(order["id"], restock=False, strict=True)
    assert (order["cancellations"][0]["restock"], order["actions"]) == (False, ["refunded_outside"])
    order = await app.orders.resolve(order["id"], "refunded_outside")
    assert (order["status"], order["refunded"]["amount"]) == ("returned", 1100)


async def test_an_invoice_is_credited_and_corrected_and_leaves_the_work_lists(app):
    async def listed(**filters):
        return len((await app.orders.list(customer_id="erin", **filters))["data"])

    def account(order):
        return [order[f"amount_{name}"]["amount"] for name in ("paid", "credited", "due", "lost", "owed")]

    items = [{"sku": "lesson", "quantity": 3, "unit_price": 2000, "stocked": False}]
    order = await app.orders.place(customer_id="erin", currency="USD", payment="external", items=items, wait=30)
    [mistake] = (await app.orders.record_payment(order["id"], amount=USD_20))["payments"]
    order = await app.orders.credit(order["id"], amount={"amount": 500, "currency": "USD"}, reason="late")
    assert (account(order), order["credits"][0]["reason"]) == ([2000, 500, 3500, 0, 0], "late")
    assert account(await app.orders.undo_payment(order["id"], mistake["id"])) == [0, 500, 5500, 0, 0]
    assert [await listed(payment_status="due"), await listed(to_ship=True), await listed(to_ship=False)] == [1, 1, 0]
    order = await app.orders.cancel(order["id"], refund=USD_20, wait=30)
    assert account(order) == [0, 2500, 3500, 0, 0]
    assert [await listed(payment_status="due"), await listed(to_ship=True), await listed(to_ship=False)] == [1, 0, 1]


def test_an_order_that_needs_attention_is_cancelled_and_resolved_without_an_event_loop(app):
    orders = app.sync.orders
    items = [{"sku": "course", "quantity": 2, "unit_price": 1000, "stocked": False}]
    order = orders.place(customer_id="fay", currency="USD", payment="external", items=items, wait=30)
    orders.record_payment(order["id"], amount=USD_20)
    assert orders.cancel(order["id"], items=[{"sku": "course", "quantity": 1}], wait=30)["status"] == "needs_attention"
    with pytest.raises(ConflictError, match="resolve"):
        orders.cancel(order["id"])
    assert orders.cancel(order["id"], strict=True, wait=30)["amount_owed"] == USD_20
    order = orders.resolve(order["id"], "refunded_outside", wait=30)
    assert (order["status"], order["refunded"]) == ("cancelled", USD_20)


async def test_orders_have_what_is_on_an_invoice(app):
    await app.inventory.put("bowl", on_hand=10)
    order = await app.orders.place(
        customer_id="bob",
        currency="USD",
        payment_method="pm_card_ok",
        items=[{"sku": "bowl", "quantity": 1, "unit_price": 1000}],
        adjustments=[{"type": "shipping", "amount": 490}, {"type": "discount", "amount": 100}],
        email="bob@example.org",
        shipping_address={"line1": "1 Main St", "city": "Springfield", "country": "US"},
        metadata={"channel": "web"},
        wait=10,
    )
    assert (order["total"]["amount"], order["shipping_address"]["city"]) == (1390, "Springfield")
    order = await app.orders.update(order["id"], {"email": None, "metadata": {"gift": "yes"}})
    assert ("email" in order, order["metadata"]) == (False, {"channel": "web", "gift": "yes"})
    order = await app.orders.refund(order["id"], amount={"amount": 90, "currency": "USD"}, reason="late", wait=10)
    assert order["refunded"]["amount"] == 90
    for search in [
        {"number": order["number"]},
        {"sku": "bowl"},
        {"metadata": ("gift", "yes")},
        {"customer_id": "bob", "status": ["pending", "confirmed"]},
    ]:
        assert [found["id"] for found in (await app.orders.list(**search))["data"]] == [order["id"]]


async def test_lines_are_cancelled_and_returned_with_their_own_tax(app):
    for sku in ("book", "lamp"):
        await app.inventory.put(sku, on_hand=10)
    order = await app.orders.place(
        customer_id="carol",
        email="carol@example.org",
        currency="USD",
        payment_method="pm_card_ok",
        items=[
            {"sku": "book", "name": "Atlas", "quantity": 1, "unit_price": 10_000},
            {"sku": "lamp", "quantity": 1, "unit_price": 10_000},
        ],
        adjustments=[
            {"type": "tax", "amount": 700, "sku": "book"},
            {"type": "tax", "amount": 1900, "sku": "lamp"},
            {"type": "shipping", "amount": 500},
            {"type": "tax", "amount": 95, "on": "shipping"},
        ],
        wait=10,
    )
    assert order["items"][0]["name"] == "Atlas"
    order = await app.orders.cancel(order["id"], items=[{"sku": "lamp", "quantity": 1}], wait=10)
    assert (order["refunded"]["amount"], order["refundable"]["amount"]) == (11_900, 11_295)
    await app.orders.fulfill(order["id"])
    order = await app.orders.take_back(order["id"], restock=False, refund_shipping=True, wait=10)
    back = order["returns"][0]
    assert (back["refund"]["amount"], back["restock"], back["refund_shipping"]) == (11_295, False, True)
    assert (await app.inventory.get("book"))["on_hand"] == 9
    assert [found["id"] for found in (await app.orders.list(email="carol@example.org"))["data"]] == [order["id"]]


async def test_orders_and_payments_pass_on_the_gateways_customer_and_the_return_url(app):
    extra = {"gateway_customer": "cus_9", "return_url": "https://shop.example/back"}
    await app.inventory.put("plate", on_hand=1)
    items = [{"sku": "plate", "quantity": 1, "unit_price": 100}]
    order = await app.orders.place(
        customer_id="dan", currency="USD", payment_method="pm_card_ok", items=items, wait=10, **extra
    )
    alone = await app.payments.create(amount=USD_20, payment_method="pm_card_ok", wait=10, **extra)
    for payment in (alone, await app.payments.get(order["payment_id"])):
        assert {name: payment[name] for name in extra} == extra


async def test_a_count_includes_the_units_that_are_sold(app):
    await app.inventory.put("counted-vase", counted=10)
    items = [{"sku": "counted-vase", "quantity": 4, "unit_price": 100}]
    await app.orders.place(customer_id="eve", currency="USD", payment_method="pm_card_ok", items=items, wait=10)
    stock = await app.inventory.update("counted-vase", counted=9)
    assert (stock["on_hand"], stock["unshipped"]) == (5, 4)
    for available_max, expected in [(5, [stock]), (4, [])]:
        assert (await app.inventory.list(search="COUNTED-", available_max=available_max))["data"] == expected


@pytest.mark.parametrize("sku", ["Tasse grün 1/2", "a/../b?c=1#d", "100%25", "茶碗", "..", "export", "import"])
def test_any_sku_is_one_step_of_the_path(app, sku):
    assert app.sync.inventory.put(sku, on_hand=3)["sku"] == sku
    app.sync.inventory.adjust(sku, delta=1, reason="found")
    stock = app.sync.inventory.get(sku)
    assert (stock["sku"], stock["on_hand"]) == (sku, 4)


def test_a_table_is_imported_after_its_dry_run(app):
    table = "SKU;Counted\r\nKrug grün;7\r\n".encode("utf-16")
    assert app.sync.inventory.import_table(table, dry_run=True)["created"]["count"] == 1
    with pytest.raises(NotFoundError):
        app.sync.inventory.get("Krug grün")
    assert app.sync.inventory.import_table(table)["imported"] == 1
    assert app.sync.inventory.get("Krug grün")["on_hand"] == 7


def test_the_caller_names_the_charset_of_a_table(app):
    table = "SKU;Counted\r\nhrnek-červený;7\r\n".encode("cp1250")
    assert app.sync.inventory.import_table(table, charset="cp1250")["imported"] == 1
    assert app.sync.inventory.get("hrnek-červený")["on_hand"] == 7


def test_the_caller_names_the_columns_of_a_table(app):
    table, columns = b"Part,Left & right\nhinge,4\n", {"sku": "Part", "counted": "Left & right"}
    assert app.sync.inventory.import_table(table, columns=columns, dry_run=True)["columns"] == columns
    assert app.sync.inventory.import_table(table, columns=columns)["headers"] == ["Part", "Left & right"]
    assert app.sync.inventory.get("hinge")["on_hand"] == 4


def test_payments_and_reservations_without_an_event_loop(app):
    payment = app.sync.payments.create(amount=USD_20, payment_method="pm_card_ok", wait=10, idempotency_key="pay-1")
    assert (
        app.sync.payments.create(amount=USD_20, payment_method="pm_card_ok", wait=10, idempotency_key="pay-1")["id"]
        == payment["id"]
    )
    payment = app.sync.payments.capture(payment["id"], wait=10)
    payment = app.sync.payments.refund(payment["id"], amount={"amount": 500, "currency": "USD"}, wait=10)
    assert payment["refunded"]["amount"] == 500
    app.sync.inventory.put("cup", on_hand=3)
    held = app.sync.inventory.reserve([{"sku": "cup", "quantity": 2}], ttl="5m")
    assert app.sync.inventory.get("cup")["available"] == 1
    assert app.sync.inventory.release(held["id"])["status"] == "released"
    assert app.sync.inventory.adjust("cup", delta=-1, reason="broken")["on_hand"] == 2


def test_cart_changes_and_its_mistyped_sku_is_removed(app):
    inventory = app.sync.inventory
    for sku in ("jug", "jgu"):
        inventory.put(sku, on_hand=3)
    cart = inventory.reserve([{"sku": "jgu", "quantity": 1}], ttl="5m")
    with pytest.raises(ConflictError, match="1 reserved"):
        inventory.delete("jgu")
    jugs = [{"sku": "jug", "quantity": 3}]
    assert inventory.update_reservation(cart["id"], jugs, if_version=cart["version"])["items"] == jugs
    with pytest.raises(ConflictError):
        inventory.update_reservation(cart["id"], [{"sku": "jug", "quantity": 4}])
    assert inventory.reservation(cart["id"])["items"] == jugs
    inventory.delete("jgu")
    with pytest.raises(NotFoundError):
        inventory.get("jgu")


SCHEMAS = {
    types.Order: "Order",
    types.OrderItem: "OrderItem",
    types.Fulfillment: "Fulfillment",
    types.Return: "Return",
    types.OrderRefund: "OrderRefund",
    types.Adjustment: "Adjustment",
    types.Address: "Address",
    types.HeldLine: "Reservation",
    types.Payment: "Payment",
    types.Refund: "Refund",
    types.NextAction: "NextAction",
    types.Dispute: "Dispute",
    types.Stock: "Stock",
    types.ImportedStock: "ImportedStock",
    types.Reservation: "OwnReservation",
    types.Event: "Event",
    types.TaskInfo: "QueueTask",
    types.LeasedTask: "LeasedTask",
    types.QueueInfo: "Queue",
    types.ScheduleInfo: "Schedule",
    types.DocumentInfo: "Document",
}


@pytest.mark.parametrize("kind", SCHEMAS, ids=lambda kind: kind.__name__)
def test_types_have_the_fields_of_the_api(cluster, kind):
    schemas = httpx.get(f"{cluster.urls[0]}/openapi.json").json()["components"]["schemas"]
    schema = schemas[SCHEMAS[kind]]
    fields = dict(members(schema, schemas))
    hints = get_type_hints(kind, include_extras=True)
    assert set(hints) == set(fields)
    optional = {name for name, hint in hints.items() if typing.get_origin(hint) is NotRequired}
    assert optional == {name for name, is_required in fields.items() if not is_required}


def members(schema, schemas):
    """The fields of a schema, and whether each is always there."""
    for part in schema.get("allOf", []):
        yield from members(schemas[part["$ref"].split("/")[-1]] if "$ref" in part else part, schemas)
    for name in schema.get("properties", {}):
        yield name, name in schema.get("required", [])

"""The kinds of orders, their account and `resolve`, over gRPC."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from typing import Any

import grpc
import httpx
import pytest
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.json_format import ParseDict
from harness.nodes import Nodes

from conftest import wait_until
from reflected import Method

WAIT = {"seconds": 20}
CARD = {"payment_method": "pm_card_ok"}
INVOICE = {"payment": "PAYMENT_KIND_EXTERNAL"}


class Shop:
    """Calls `OrderService` for one customer, and has one SKU with 10 units of 10.00 USD."""

    def __init__(self, channel: grpc.Channel, http: httpx.Client) -> None:
        self.channel = channel
        self.http = http
        self.customer = f"cus-{uuid.uuid4().hex}"
        self.sku = f"grpc-{uuid.uuid4().hex}"
        self.send("PUT", f"/v1/inventory/{self.sku}", on_hand=10, backorder_limit=5)

    def send(self, method: str, path: str, **body: Any) -> Any:
        return self.http.request(method, path, json=body or None).raise_for_status().json()

    def call(self, name: str, metadata: Any = (), /, **fields: Any) -> Any:
        return Method(self.channel, f"OrderService/{name}")(metadata, **fields)

    def place(self, quantity: int = 2, **fields: Any) -> Any:
        items = [{"sku": self.sku, "quantity": quantity, "unit_price": 1000}]
        fields = {"customer_id": self.customer, "currency": "USD", "items": items, "wait": WAIT, **fields}
        return self.call("PlaceOrder", [("idempotency-key", str(uuid.uuid4()))], **fields)

    def change(self, name: str, order: Any, **fields: Any) -> Any:
        return self.call(name, id=order.id, wait=WAIT, **fields)

    def refusal(self, name: str, order: Any, **fields: Any) -> tuple[grpc.StatusCode, str | None]:
        with pytest.raises(grpc.RpcError) as error:
            self.change(name, order, **fields)
        return error.value.code(), dict(error.value.trailing_metadata()).get("x-error-reason")

    def read(self, order: Any) -> Any:
        """Reads an order, and checks that it has exactly the values that HTTP shows for its version."""
        while True:
            shown = self.send("GET", f"/v1/orders/{order.id}")
            order = self.call("GetOrder", id=order.id)
            if order.version == shown["version"]:
                assert order == ParseDict(with_enum_names(shown, order.DESCRIPTOR), type(order)())
                return order

    def find(self, **filters: Any) -> list[str]:
        return [order.id for order in self.call("ListOrders", customer_id=self.customer, **filters).data]

    def available(self) -> int:
        return self.send("GET", f"/v1/inventory/{self.sku}")["available"]


@pytest.fixture
def shop(cluster: Nodes) -> Iterator[Shop]:
    url = cluster.urls[0]
    with grpc.insecure_channel(url.removeprefix("http://")) as channel, httpx.Client(base_url=url) as http:
        yield Shop(channel, http)


def test_an_invoice_is_due_until_it_is_paid_or_credited(shop: Shop) -> None:
    order = shop.place(**INVOICE)
    assert (name(order, "status"), name(order, "payment_status")) == ("ORDER_STATUS_CONFIRMED", "PAYMENT_STATUS_DUE")
    assert (name(order, "payment"), order.payment_id, order.amount_due.amount) == ("PAYMENT_KIND_EXTERNAL", "", 2000)
    shop.place(**CARD)
    assert shop.find(payment_status="PAYMENT_STATUS_DUE") == [order.id]

    order = shop.change("RecordOrderPayment", order, amount=usd(1500), reference="transfer 4711")
    (payment,) = order.payments
    assert (payment.amount.amount, payment.reference, order.amount_due.amount) == (1500, "transfer 4711", 500)
    too_much = shop.refusal("RecordOrderPayment", order, amount=usd(501))
    assert too_much == (grpc.StatusCode.FAILED_PRECONDITION, "more-than-due")
    assert shop.refusal("RecordOrderPayment", order) == (grpc.StatusCode.INVALID_ARGUMENT, None)

    shop.change("CreditOrder", order, amount=usd(500), reason="goodwill")
    order = shop.read(order)
    assert [(credit.amount.amount, credit.reason) for credit in order.credits] == [(500, "goodwill")]
    assert (order.amount_paid.amount, order.amount_credited.amount, order.amount_due.amount) == (1500, 500, 0)
    assert name(order, "payment_status") == "PAYMENT_STATUS_CAPTURED"
    assert shop.find(payment_status="PAYMENT_STATUS_DUE") == []

    assert shop.refusal("UndoOrderPayment", order) == (grpc.StatusCode.INVALID_ARGUMENT, None)
    order = shop.change("UndoOrderPayment", order, payment_id=payment.id)
    assert (name(order, "payment_status"), order.amount_due.amount) == ("PAYMENT_STATUS_DUE", 1500)
    assert not order.payments


def test_a_refund_of_an_invoice_is_resolved_with_a_listed_action(shop: Shop) -> None:
    order = shop.place(**INVOICE)
    shop.change("RecordOrderPayment", order, amount=usd(2000))
    shop.change("FulfillOrder", order)
    shop.change("ReturnOrder", order, items=[{"sku": shop.sku, "quantity": 1}], reason="chipped")
    order = shop.read(order)
    assert (name(order, "status"), order.amount_owed.amount) == ("ORDER_STATUS_NEEDS_ATTENTION", 1000)
    assert order.returns[0].reason == "chipped"
    (action,) = order.actions

    for other in ("RESOLUTION_RETRY", "RESOLUTION_ACKNOWLEDGE", "RESOLUTION_CLOSE"):
        refusal = shop.refusal("ResolveOrder", order, action=other)
        assert refusal == (grpc.StatusCode.FAILED_PRECONDITION, "action-not-possible")
    for wrong in ("RESOLUTION_UNSPECIFIED", 99):
        assert shop.refusal("ResolveOrder", order, action=wrong) == (grpc.StatusCode.INVALID_ARGUMENT, None)
    assert shop.change("ResolveOrder", order, action="RESOLUTION_REFUNDED_OUTSIDE", dry_run=True).HasField(
        "would_refund"
    )
    assert shop.read(order).amount_owed.amount == 1000

    order = shop.change("ResolveOrder", order, action=action)
    assert (name(order, "status"), list(order.actions)) == ("ORDER_STATUS_PARTIALLY_RETURNED", [])
    assert (order.refunded.amount, order.amount_owed.amount) == (1000, 0)


def test_only_a_strict_request_cancels_an_order_that_needs_attention(shop: Shop) -> None:
    order = shop.place(**INVOICE)
    shop.change("RecordOrderPayment", order, amount=usd(2000))
    order = shop.change("CancelOrder", order, items=[{"sku": shop.sku, "quantity": 1}])
    assert (name(order, "status"), order.amount_owed.amount) == ("ORDER_STATUS_NEEDS_ATTENTION", 1000)
    assert shop.refusal("CancelOrder", order)[0] == grpc.StatusCode.FAILED_PRECONDITION
    assert shop.read(order).amount_owed.amount == 1000
    assert shop.change("CancelOrder", order, strict=True).amount_owed.amount == 2000


def test_an_included_tax_and_a_line_without_stock(shop: Shop) -> None:
    items = [{"sku": f"{shop.sku}-download", "quantity": 1, "unit_price": 1190, "stocked": False}]
    adjustments = [{"type": "tax", "amount": 190, "included": True}, {"type": "shipping", "amount": 500}]
    order = shop.read(shop.place(items=items, adjustments=adjustments, **CARD))
    assert (name(order, "status"), order.subtotal.amount, order.total.amount) == ("ORDER_STATUS_CONFIRMED", 1190, 1690)
    assert [(line.amount, line.included) for line in order.adjustments] == [(190, True), (500, False)]
    assert (order.items[0].HasField("stocked"), order.items[0].stocked, len(order.reservations)) == (True, False, 0)
    assert (order.amount_paid.amount, order.amount_lost.currency, order.HasField("amount_due")) == (1690, "USD", False)


def test_an_order_takes_over_the_reservation_of_a_cart(shop: Shop) -> None:
    cart = shop.send("POST", "/v1/reservations", items=[{"sku": shop.sku, "quantity": 10}], ttl="15m")
    order = shop.read(shop.place(10, reservation=cart["id"], confirmation_token="ctoken_ok"))
    assert (name(order, "status"), order.reservation) == ("ORDER_STATUS_CONFIRMED", cart["id"])


def test_a_backordered_invoice_is_due_once_it_has_its_stock(shop: Shop) -> None:
    order = shop.place(12, backorder=True, wait=None, **INVOICE)
    wait_until(lambda: name(shop.read(order), "status") == "ORDER_STATUS_BACKORDERED", "the order waits for stock")
    order = shop.read(order)
    assert (name(order, "payment_status"), order.amount_due.amount) == ("PAYMENT_STATUS_PENDING", 12_000)
    shop.send("PATCH", f"/v1/inventory/{shop.sku}", on_hand=12)
    wait_until(lambda: name(shop.read(order), "payment_status") == "PAYMENT_STATUS_DUE", "the order is confirmed")


def test_addresses_are_kept_until_they_are_erased(shop: Shop) -> None:
    short = {"line1": "12 Square", "city": "London", "country": "GB"}
    full = {**short, "name": "Ada", "line2": "Flat 1", "state": "England", "postal_code": "SW1Y 4LB", "phone": "1"}
    order = shop.read(shop.place(shipping_address=full, billing_address=short, **CARD))
    address = type(order.shipping_address)
    assert (order.shipping_address, order.billing_address) == (address(**full), address(**short))
    for blank in ({}, {"country": "GB"}):
        assert not shop.place(shipping_address=blank, **CARD).HasField("shipping_address")

    shop.change("FulfillOrder", order)
    shop.send("POST", "/admin/v1/erasures", entities=[{"type": "order", "id": order.id}])
    wait_until(lambda: shop.read(order).HasField("redacted_at"), "the order is redacted")
    assert not shop.read(order).HasField("shipping_address")


def test_a_cancellation_has_a_dry_run_a_chosen_refund_and_a_write_off(shop: Shop) -> None:
    order = shop.place(**CARD)
    one = [{"sku": shop.sku, "quantity": 1}]
    assert shop.change("CancelOrder", order, items=one, dry_run=True).would_refund.amount == 1000
    assert not shop.read(order).cancellations

    order = shop.change("CancelOrder", order, items=one, refund=usd(0), restock=False)
    (cancellation,) = order.cancellations
    assert (cancellation.refund.amount, cancellation.HasField("restock"), cancellation.restock) == (0, True, False)
    assert shop.available() == 8


def test_a_return_has_a_dry_run_and_a_chosen_refund(shop: Shop) -> None:
    order = shop.change("FulfillOrder", shop.place(**CARD))
    assert shop.change("ReturnOrder", order, dry_run=True).would_refund.amount == 2000
    assert not shop.read(order).returns
    assert shop.change("ReturnOrder", order, refund=usd(1500)).refunded.amount == 1500

    shop.send("POST", f"/v1/orders/{order.id}/refunds", amount=usd(200), reason="late")
    assert [(refund.amount.amount, refund.reason) for refund in shop.read(order).refunds] == [(200, "late")]


def test_orders_are_found_by_each_filter(shop: Shop) -> None:
    shipped = shop.change("FulfillOrder", shop.place(metadata={"channel": "web"}, **CARD))
    other = shop.place(items=[{"sku": "grpc-fee", "quantity": 1, "unit_price": 100, "stocked": False}], **CARD)
    for only in ({"number": shipped.number}, {"sku": shop.sku}, {"metadata": "channel=web"}, {"to_ship": False}):
        assert shop.find(**only) == [shipped.id], only
    assert shop.find(to_ship=True) == [other.id]
    with pytest.raises(grpc.RpcError) as error:
        shop.find(payment_status="PAYMENT_STATUS_CAPTURED")
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT


def usd(cents: int) -> dict[str, Any]:
    return {"amount": cents, "currency": "USD"}


def name(message: Any, field: str) -> str:
    """The name of the enum value in a field."""
    return message.DESCRIPTOR.fields_by_name[field].enum_type.values_by_number[getattr(message, field)].name


def with_enum_names(members: dict[str, Any], message: Descriptor) -> dict[str, Any]:
    """Converts JSON of the HTTP interface to protobuf's JSON, which has `ORDER_STATUS_PENDING` for `pending`."""

    def convert(value: Any, field: FieldDescriptor) -> Any:
        if isinstance(value, list):
            return [convert(item, field) for item in value]
        if field.enum_type:
            return field.enum_type.values[0].name.removesuffix("UNSPECIFIED") + value.upper()
        if isinstance(value, dict) and not field.message_type.GetOptions().map_entry:
            return with_enum_names(value, field.message_type)
        return value

    return {key: convert(value, message.fields_by_name[key]) for key, value in members.items()}

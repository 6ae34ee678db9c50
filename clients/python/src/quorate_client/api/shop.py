"""Orders, payments and inventory. docs/shop/shop.md describes their rules.

`idempotency_key` names the operation: repeated calls with the same key have one effect. Without one, each call is an
operation of its own. `wait` is the time in seconds that the node waits for a final state before it answers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Literal, cast
from urllib.parse import quote

from ..transport.http import conditions, encode
from ..types import (
    Address,
    Adjustment,
    Event,
    ImportedStock,
    Money,
    Order,
    OrderItem,
    Page,
    Payment,
    Reservation,
    Stock,
    Units,
)
from ..values.spans import Span, span_text, time_text
from .modes import M, Request, Resource

IMPORT_TIMEOUT = 600.0
"""Time that a node has to import a table."""


class Orders(Resource[M]):
    @Request
    async def place(
        self,
        *,
        customer_id: str,
        items: Sequence[OrderItem],
        currency: str,
        payment_method: str | None = None,
        confirmation_token: str | None = None,
        payment: Literal["external"] | None = None,
        reservation: str | None = None,
        adjustments: Sequence[Adjustment] = (),
        email: str | None = None,
        shipping_address: Address | None = None,
        billing_address: Address | None = None,
        backorder: bool = False,
        metadata: Mapping[str, str] | None = None,
        gateway_customer: str | None = None,
        return_url: str | None = None,
        wait: float = 0.0,
        idempotency_key: str | None = None,
    ) -> Order:
        """Returns the order once it is durable. It is `pending` then, unless `wait` lets it get further.

        `confirmation_token` comes from Stripe's Payment Element, and takes the place of `payment_method`.
        So does `payment="external"`, for an invoice, a transfer or cash on delivery. `reservation` is the id of a held
        reservation, whose units the order takes over.
        `gateway_customer` is the gateway's id of the customer who owns a saved payment method. The customer comes back
        to `return_url` after confirming the payment.
        """
        body = {
            "customer_id": customer_id,
            "items": list(items),
            "currency": currency,
            "payment_method": payment_method,
            "confirmation_token": confirmation_token,
            "payment": payment,
            "reservation": reservation,
            "adjustments": list(adjustments),
            "email": email,
            "shipping_address": shipping_address,
            "billing_address": billing_address,
            "backorder": backorder,
            "metadata": metadata,
            "gateway_customer": gateway_customer,
            "return_url": return_url,
        }
        return await self._caller.write(Order, "POST", "/v1/orders", body, key=idempotency_key, wait=wait)

    @Request
    async def get(self, order_id: str) -> Order:
        return await self._caller.read(Order, f"/v1/orders/{quote(order_id, safe='')}")

    @Request
    async def list(
        self,
        *,
        customer_id: str | None = None,
        status: str | Sequence[str] | None = None,
        payment_status: Literal["due"] | None = None,
        to_ship: bool | None = None,
        number: str | None = None,
        sku: str | None = None,
        email: str | None = None,
        search: str | None = None,
        metadata: tuple[str, str] | None = None,
        created_after: datetime | None = None,
        created_before: datetime | None = None,
        limit: int = 20,
        starting_after: str | None = None,
    ) -> Page[Order]:
        """Newest first. `metadata` is a name and its value.

        `search` is a whole order number, customer id, e-mail address or SKU.
        `payment_status="due"` lists the unpaid orders, and `to_ship=True` those with units that should leave now.
        """
        params = {
            "customer_id": customer_id,
            "status": status if status is None or isinstance(status, str) else ",".join(status),
            "payment_status": payment_status,
            "to_ship": to_ship,
            "number": number,
            "sku": sku,
            "email": email,
            "search": search,
            "metadata": metadata and "=".join(metadata),
            "created_after": created_after and time_text(created_after),
            "created_before": created_before and time_text(created_before),
            "limit": limit,
            "starting_after": starting_after,
        }
        return await self._caller.read(Page[Order], "/v1/orders", params)

    @Request
    async def events(self, order_id: str, *, limit: int = 20, starting_after: str | None = None) -> Page[Event]:
        """Oldest first."""
        params = {"limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[Event], f"/v1/orders/{quote(order_id, safe='')}/events", params)

    @Request
    async def cancel(
        self,
        order_id: str,
        *,
        items: Sequence[Units] | None = None,
        reason: str | None = None,
        restock: bool = True,
        strict: bool = False,
        refund: Money | None = None,
        wait: float = 0.0,
        idempotency_key: str | None = None,
    ) -> Order:
        """Cancels and refunds units that are not shipped: `items`, or all of them. `restock=False` writes them off.

        `refund` replaces the computed amount, and may be 0. If the whole order needs attention, the call raises
        `ConflictError`. Use `resolve` then, or pass `strict=True` to cancel the order nevertheless.
        """
        body = {
            "items": items,
            "reason": reason,
            "restock": None if restock else False,
            "strict": strict or None,
            "refund": refund,
        }
        return await self._change(order_id, "cancel", body, idempotency_key, wait)

    @Request
    async def resolve(
        self, order_id: str, action: str, *, wait: float = 0.0, idempotency_key: str | None = None
    ) -> Order:
        """Takes one of the order's `actions`: `retry`, `acknowledge`, `close` or `refunded_outside`."""
        return await self._change(order_id, "resolve", {"action": action}, idempotency_key, wait)

    @Request
    async def record_payment(
        self, order_id: str, *, amount: Money, reference: str | None = None, idempotency_key: str | None = None
    ) -> Order:
        """Records money that has arrived for an order with `payment="external"`."""
        return await self._change(order_id, "payments", {"amount": amount, "reference": reference}, idempotency_key)

    @Request
    async def undo_payment(self, order_id: str, payment_id: str, *, idempotency_key: str | None = None) -> Order:
        """Undoes one of the order's `payments` that was recorded by mistake."""
        path = f"/v1/orders/{quote(order_id, safe='')}/payments/{quote(payment_id, safe='')}"
        response = await self._caller.send("DELETE", path, headers=conditions(idempotency_key, None))
        return cast(Order, response.json())

    @Request
    async def credit(
        self, order_id: str, *, amount: Money, reason: str | None = None, idempotency_key: str | None = None
    ) -> Order:
        """Lowers what is due for an order with `payment="external"`."""
        return await self._change(order_id, "credits", {"amount": amount, "reason": reason}, idempotency_key)

    @Request
    async def fulfill(
        self,
        order_id: str,
        *,
        items: Sequence[Units] | None = None,
        tracking: str | None = None,
        idempotency_key: str | None = None,
    ) -> Order:
        """Records what was sent: `items`, or all that is left."""
        return await self._change(order_id, "fulfillments", {"items": items, "tracking": tracking}, idempotency_key)

    @Request
    async def correct_tracking(
        self, order_id: str, fulfillment_id: str, *, tracking: str | None, idempotency_key: str | None = None
    ) -> Order:
        """Changes the tracking number of one of the order's `fulfillments`. `None` removes it."""
        path = f"/v1/orders/{quote(order_id, safe='')}/fulfillments/{quote(fulfillment_id, safe='')}"
        response = await self._caller.send(
            "PATCH", path, content=encode({"tracking": tracking}), headers=conditions(idempotency_key, None)
        )
        return cast(Order, response.json())

    @Request
    async def undo_fulfillment(
        self, order_id: str, fulfillment_id: str, *, idempotency_key: str | None = None
    ) -> Order:
        """Undoes one of the order's `fulfillments` that was recorded by mistake."""
        path = f"/v1/orders/{quote(order_id, safe='')}/fulfillments/{quote(fulfillment_id, safe='')}"
        response = await self._caller.send("DELETE", path, headers=conditions(idempotency_key, None))
        return cast(Order, response.json())

    @Request
    async def take_back(
        self,
        order_id: str,
        *,
        items: Sequence[Units] | None = None,
        reason: str | None = None,
        restock: bool = True,
        refund_shipping: bool = False,
        refund: Money | None = None,
        wait: float = 0.0,
        idempotency_key: str | None = None,
    ) -> Order:
        """Refunds what came back: `items`, or all that was sent. With `restock=False` the items stay out of stock.

        `refund` replaces the computed amount, and may be 0.
        """
        body = {
            "items": items,
            "reason": reason,
            "restock": None if restock else False,
            "refund_shipping": refund_shipping or None,
            "refund": refund,
        }
        return await self._change(order_id, "returns", body, idempotency_key, wait)

    @Request
    async def refund(
        self,
        order_id: str,
        *,
        amount: Money | None = None,
        reason: str | None = None,
        wait: float = 0.0,
        idempotency_key: str | None = None,
    ) -> Order:
        """Gives back `amount`, or all that was paid, without a return."""
        return await self._change(order_id, "refunds", {"amount": amount, "reason": reason}, idempotency_key, wait)

    @Request
    async def update(self, order_id: str, changes: Mapping[str, Any], *, idempotency_key: str | None = None) -> Order:
        """Changes `email`, `shipping_address`, `billing_address` or `metadata`. `None` removes a value."""
        path = f"/v1/orders/{quote(order_id, safe='')}"
        response = await self._caller.send(
            "PATCH", path, content=encode(changes), headers=conditions(idempotency_key, None)
        )
        return cast(Order, response.json())

    async def _change(
        self, order_id: str, action: str, body: Mapping[str, Any], key: str | None, wait: float = 0.0
    ) -> Order:
        path = f"/v1/orders/{quote(order_id, safe='')}/{action}"
        return await self._caller.write(Order, "POST", path, body, key=key, wait=wait)


class Payments(Resource[M]):
    """Payments without an order. Those of orders can only be read."""

    @Request
    async def create(
        self,
        *,
        amount: Money,
        payment_method: str | None = None,
        confirmation_token: str | None = None,
        capture: bool = False,
        metadata: Mapping[str, str] | None = None,
        gateway_customer: str | None = None,
        return_url: str | None = None,
        wait: float = 0.0,
        idempotency_key: str | None = None,
    ) -> Payment:
        """Give `payment_method` or `confirmation_token`. See `Orders.place` for the gateway's fields."""
        body = {
            "amount": amount,
            "payment_method": payment_method,
            "confirmation_token": confirmation_token,
            "capture": capture,
            "metadata": metadata,
            "gateway_customer": gateway_customer,
            "return_url": return_url,
        }
        return await self._caller.write(Payment, "POST", "/v1/payments", body, key=idempotency_key, wait=wait)

    @Request
    async def get(self, payment_id: str) -> Payment:
        return await self._caller.read(Payment, f"/v1/payments/{quote(payment_id, safe='')}")

    @Request
    async def capture(
        self, payment_id: str, *, amount: Money | None = None, wait: float = 0.0, idempotency_key: str | None = None
    ) -> Payment:
        """Takes the authorized money, or a part of it; the rest is released."""
        return await self._change(payment_id, "capture", {"amount": amount}, wait, idempotency_key)

    @Request
    async def void(self, payment_id: str, *, wait: float = 0.0, idempotency_key: str | None = None) -> Payment:
        return await self._change(payment_id, "void", {}, wait, idempotency_key)

    @Request
    async def refund(
        self, payment_id: str, *, amount: Money | None = None, wait: float = 0.0, idempotency_key: str | None = None
    ) -> Payment:
        """Gives back the captured money, or a part of it."""
        return await self._change(payment_id, "refunds", {"amount": amount}, wait, idempotency_key)

    async def _change(
        self, payment_id: str, action: str, body: Mapping[str, Any], wait: float, key: str | None
    ) -> Payment:
        path = f"/v1/payments/{quote(payment_id, safe='')}/{action}"
        return await self._caller.write(Payment, "POST", path, body, key=key, wait=wait)


class Inventory(Resource[M]):
    @Request
    async def get(self, sku: str) -> Stock:
        return await self._caller.read(Stock, stock_path(sku))

    @Request
    async def list(
        self,
        *,
        search: str | None = None,
        available_max: int | None = None,
        limit: int = 20,
        starting_after: str | None = None,
    ) -> Page[Stock]:
        """Sorted by SKU. `search` is a part of the SKU, in any letter case."""
        params = {"search": search, "available_max": available_max, "limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[Stock], "/v1/inventory", params)

    @Request
    async def put(
        self, sku: str, *, on_hand: int | None = None, counted: int | None = None, backorder_limit: int | None = None
    ) -> Stock:
        """Replaces the number of units. Give `on_hand`, or `counted`: all units on the shelf, also the sold ones."""
        body = {"on_hand": on_hand, "counted": counted, "backorder_limit": backorder_limit}
        return await self._caller.write(Stock, "PUT", stock_path(sku), body)

    @Request
    async def update(
        self, sku: str, *, on_hand: int | None = None, counted: int | None = None, backorder_limit: int | None = None
    ) -> Stock:
        """Like `put`, for a SKU that exists. Values that are not given stay."""
        body = {"on_hand": on_hand, "counted": counted, "backorder_limit": backorder_limit}
        return await self._caller.write(Stock, "PATCH", stock_path(sku), body)

    @Request
    async def delete(self, sku: str, *, if_version: int | None = None, idempotency_key: str | None = None) -> None:
        """Removes a SKU. Raises `ConflictError` while units are reserved, backordered, or sold and not shipped."""
        await self._caller.write(object, "DELETE", stock_path(sku), key=idempotency_key, if_version=if_version)

    @Request
    async def import_table(
        self,
        table: bytes,
        *,
        media_type: str = "text/csv",
        charset: str | None = None,
        columns: Mapping[str, str] | None = None,
        dry_run: bool = False,
        idempotency_key: str | None = None,
    ) -> ImportedStock:
        """Sets the stock of many SKUs from the bytes of a file. `dry_run` changes nothing. See docs/shop/tables.md.

        `columns` names the header for a field, as in `{"sku": "Part", "counted": "Shelf"}`. The other fields are
        `on_hand`, `location` and `backorder_limit`. `charset` names the encoding of a file that is not in UTF-8 and has
        no byte order mark, as in `"windows-1250"`.
        """
        if charset is not None:
            media_type = f"{media_type}; charset={charset}"
        named = {f"column.{field}": header for field, header in (columns or {}).items()}
        response = await self._caller.request(
            "POST",
            "/v1/inventory/import",
            params={**named, "dry_run": True} if dry_run else named,
            content=table,
            headers={"content-type": media_type, **conditions(idempotency_key)},
            wait=IMPORT_TIMEOUT,
            in_parts=not dry_run,
        )
        return cast(ImportedStock, response.json())

    @Request
    async def adjust(self, sku: str, *, delta: int, reason: str, idempotency_key: str | None = None) -> Stock:
        """Adds units, or takes some."""
        path = f"{stock_path(sku)}/adjustments"
        return await self._caller.write(Stock, "POST", path, {"delta": delta, "reason": reason}, key=idempotency_key)

    @Request
    async def reserve(self, items: Sequence[Units], *, ttl: Span, idempotency_key: str | None = None) -> Reservation:
        """Holds units of several SKUs for some time, all or none."""
        body = {"items": list(items), "ttl": span_text(ttl)}
        return await self._caller.write(Reservation, "POST", "/v1/reservations", body, key=idempotency_key)

    @Request
    async def reservation(self, reservation_id: str) -> Reservation:
        return await self._caller.read(Reservation, f"/v1/reservations/{quote(reservation_id, safe='')}")

    @Request
    async def update_reservation(
        self,
        reservation_id: str,
        items: Sequence[Units],
        *,
        if_version: int | None = None,
        idempotency_key: str | None = None,
    ) -> Reservation:
        """Holds `items` in place of the present ones. After a `ConflictError`, the reservation has its old items."""
        path = f"/v1/reservations/{quote(reservation_id, safe='')}"
        body = {"items": list(items)}
        return await self._caller.write(Reservation, "PATCH", path, body, key=idempotency_key, if_version=if_version)

    @Request
    async def commit(self, reservation_id: str) -> Reservation:
        """Takes the units."""
        return await self._change(reservation_id, "commit", {})

    @Request
    async def release(self, reservation_id: str) -> Reservation:
        """Gives the units back."""
        return await self._change(reservation_id, "release", {})

    @Request
    async def extend(self, reservation_id: str, *, ttl: Span) -> Reservation:
        return await self._change(reservation_id, "extend", {"ttl": span_text(ttl)})

    async def _change(self, reservation_id: str, action: str, body: Mapping[str, Any]) -> Reservation:
        path = f"/v1/reservations/{quote(reservation_id, safe='')}/{action}"
        return await self._caller.write(Reservation, "POST", path, body)


def stock_path(sku: str) -> str:
    # Unescaped, these names are steps of a path or other routes.
    if sku in (".", "..", "export", "import"):
        return f"/v1/inventory/%{ord(sku[0]):02X}{sku[1:]}"
    return f"/v1/inventory/{quote(sku, safe='')}"

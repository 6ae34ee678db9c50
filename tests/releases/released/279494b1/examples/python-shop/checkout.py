"""A checkout page that takes payments with Stripe's Payment Element.

The card's number goes from the browser to Stripe, and never to this server. The browser sends only a confirmation
token and the choice of goods: the prices are the server's.
"""

import os
from pathlib import Path
from typing import Any, Literal
from uuid import UUID

from fastapi import APIRouter, HTTPException, Request
from fastapi.responses import FileResponse
from pydantic import BaseModel, Field

from quorate_client import ConflictError, InvalidRequestError, NotFoundError
from quorate_client.types import Order
from shop import PRICES, app

HERE = Path(__file__).parent
NAMES = {"mug": "Blue mug", "shirt": "Cotton shirt"}

router = APIRouter(prefix="/checkout")


class Purchase(BaseModel):
    attempt: UUID = Field(description="Chosen by the browser. The same attempt is charged once.")
    sku: Literal["mug", "shirt"]
    quantity: int = Field(ge=1, le=100)
    email: str
    confirmation_token: str


@router.get("", include_in_schema=False)
def page() -> FileResponse:
    return FileResponse(HERE / "checkout.html")


@router.get("/checkout.js", include_in_schema=False)
def script() -> FileResponse:
    return FileResponse(HERE / "checkout.js")


@router.get("/settings")
def settings() -> dict[str, Any]:
    return {
        "publishable_key": os.environ.get("STRIPE_PUBLISHABLE_KEY"),
        "stripe_js_url": os.environ.get("STRIPE_JS_URL", "https://js.stripe.com/v3/"),
        "products": [{"sku": sku, "name": NAMES[sku], "price": price} for sku, price in PRICES.items()],
    }


@router.post("/orders", status_code=201)
async def buy(purchase: Purchase, request: Request) -> dict[str, Any]:
    """Quorate reserves the stock and charges the card. If the card is declined, it releases the stock."""
    sku = purchase.sku
    try:
        order = await app.orders.place(
            customer_id=f"guest-{purchase.attempt.hex[:8]}",
            email=purchase.email,
            items=[{"sku": sku, "name": NAMES[sku], "quantity": purchase.quantity, "unit_price": PRICES[sku]}],
            currency="USD",
            confirmation_token=purchase.confirmation_token,
            return_url=os.environ.get("CHECKOUT_RETURN_URL", str(request.url_for("page"))) or None,
            wait=10,
            idempotency_key=f"checkout-{purchase.attempt}",
        )
    except (InvalidRequestError, ConflictError) as error:
        raise HTTPException(422, error.detail) from error
    return await progress(order)


@router.get("/orders/{order_id}")
async def read(order_id: str) -> dict[str, Any]:
    """A shop with accounts would also check that the order is the caller's."""
    try:
        return await progress(await app.orders.get(order_id))
    except NotFoundError as error:
        raise HTTPException(404, error.detail) from error


async def progress(order: Order) -> dict[str, Any]:
    """The part of an order that its customer sees. `state` is `paid`, `failed` or `open`."""
    shown: dict[str, Any] = {"id": order["id"], "number": order["number"], "total": order["total"]["amount"]}
    if "reason" in order:
        return {**shown, "state": "failed", "reason": order["reason"]["code"]}
    if order["payment_status"] in ("captured", "refunding", "partially_refunded", "refunded"):
        return {**shown, "state": "paid"}
    if order["payment_status"] == "requires_action":
        shown["next_action"] = (await app.payments.get(order["payment_id"])).get("next_action")
    return {**shown, "state": "open"}

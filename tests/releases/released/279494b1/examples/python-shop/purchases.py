"""The routes of carts, and of the purchases that come from them.

A shop with accounts would take the customer from the session, and let only its warehouse call `picked`.
"""

import uuid
from typing import Annotated, Any

from fastapi import APIRouter, Path
from pydantic import BaseModel, Field

from cart import Cart, Items
from fulfilment import fulfil
from quorate_client import NotFoundError

router = APIRouter()

Key = Annotated[str, Path(pattern=r"^[A-Za-z0-9_-]{1,64}$")]


class Line(BaseModel):
    sku: str
    quantity: int = 1


class Card(BaseModel):
    card: str = Field("pm_card_ok", min_length=1, max_length=128)


@router.get("/carts/{customer}")
async def read_cart(customer: Key) -> Items:
    """A node answers this without a worker."""
    try:
        return await Cart.ref(customer).state()
    except NotFoundError:
        return {}


@router.post("/carts/{customer}/items")
async def add(customer: Key, line: Line) -> Items:
    return await Cart.ref(customer).call(Cart.add, line.sku, line.quantity)


@router.delete("/carts/{customer}/items/{sku}")
async def remove(customer: Key, sku: str) -> Items:
    return await Cart.ref(customer).call(Cart.remove, sku)


@router.post("/carts/{customer}/checkout", status_code=202)
async def check_out(customer: Key, payment: Card) -> dict[str, str]:
    """The purchase is durable when this answers, and can be read a moment later."""
    purchase = uuid.uuid4().hex
    await Cart.ref(customer).call(Cart.check_out, purchase, payment.card)
    return {"id": purchase}


@router.get("/purchases/{purchase}")
async def read_purchase(purchase: Key) -> dict[str, Any]:
    info = await fulfil.handle(purchase).info()
    return {"status": info["status"], "progress": info["progress"]}


@router.post("/purchases/{purchase}/picked", status_code=204)
async def picked(purchase: Key) -> None:
    await fulfil.handle(purchase).signal("picked")


@router.post("/purchases/{purchase}/cancel", status_code=204)
async def cancel(purchase: Key) -> None:
    await fulfil.handle(purchase).cancel()

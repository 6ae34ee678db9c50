"""The HTTP interface of the shop."""

import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Literal

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field

import checkout
import purchases
from quorate_client import ActorRejectedError, ApiError, ConflictError, NotFoundError
from shop import PRICES, app, process_order


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    for sku in PRICES:
        await app.inventory.put(sku, on_hand=100)
    yield
    await app.close()


api = FastAPI(title="Python shop", lifespan=lifespan)
api.include_router(checkout.router)
api.include_router(purchases.router)


@api.exception_handler(ActorRejectedError)
@api.exception_handler(ConflictError)
@api.exception_handler(NotFoundError)
async def refused(_: Request, error: ApiError) -> JSONResponse:
    detail = error.error if isinstance(error, ActorRejectedError) else error.detail
    return JSONResponse({"detail": detail}, error.status)


class NewOrder(BaseModel):
    sku: Literal["mug", "shirt"]
    quantity: int = Field(ge=1)
    card: str = "pm_card_ok"


@api.post("/orders", status_code=202)
async def place(new: NewOrder) -> dict[str, Any]:
    """Once this has answered, the order and its task are on the disks of two nodes."""
    order_id = uuid.uuid4().hex
    order = {"id": order_id, "status": "new", **new.model_dump()}
    await app.documents.put("orders", order_id, order)
    await process_order.delay(order_id)
    return order


@api.get("/orders/{order_id}")
async def read(order_id: str) -> Any:
    return await app.documents.get("orders", order_id)

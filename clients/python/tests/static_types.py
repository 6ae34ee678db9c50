"""Checked by mypy, and never run: the types that users of the package see."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from typing import TypedDict

from typing_extensions import assert_type

from quorate_client import Actor, AsyncResult, Child, ChildEnd, Collection, FeedPage, Handle, Quorate, Workflow
from quorate_client.api.erasures import AcceptedErasure, AffectedEntity
from quorate_client.types import DocumentInfo, Order, Page

app = Quorate("http://127.0.0.1:8080")


@app.task(queue="mail", retries=5, rate="20/s")
async def send_receipt(order_id: str) -> str:
    return order_id


@app.task
def count(text: str) -> int:
    return len(text)


@app.every("0 3 * * *", timezone="Europe/Berlin")
async def report() -> None: ...


async def asynchronous() -> None:
    assert_type(await send_receipt.delay("ord_1"), AsyncResult[str])
    assert_type(await send_receipt.apply_async("ord_1", countdown=60).get(timeout=120), str)
    assert_type(await send_receipt.with_options(countdown=60).delay("ord_1").get(), str)
    assert_type(await send_receipt("ord_1"), str)
    assert_type(await app.enqueue_all([count.s("a"), count.s("b")]), list[AsyncResult[int]])
    assert_type(await app.orders.list(limit=3), Page[Order])
    users: Collection = app.collection("users")
    assert_type(await users.put("ada", {}, ttl="1h"), int)
    assert_type(await users.only("name").find_one(name="Ada"), DocumentInfo | None)
    assert_type(await app.erasures.create(email="ada@example.org"), AcceptedErasure)
    assert_type(app.feed.read(0), AsyncIterator[FeedPage])
    await users.put(7, {})  # type: ignore[arg-type]
    send_receipt.delay(1)  # type: ignore[arg-type]
    send_receipt.apply_async("ord_1", countdwn=1)  # type: ignore[call-arg]


def synchronous() -> None:
    assert_type(count("a"), int)
    assert_type(count.delay("a").wait(timeout=10), int)
    assert_type(app.sync.orders.get("ord_1"), Order)
    assert_type(app.sync.collection("users").put("ada", {}), int)
    assert_type(app.sync.collection("users").only("name").count(), int)
    assert_type(app.sync.erasures.create(email="ada@example.org", dry_run=True), Page[AffectedEntity])
    assert_type(app.sync.feed.read(0), Iterator[FeedPage])
    app.sync.orders.get(1)  # type: ignore[arg-type]


class CartState(TypedDict):
    items: dict[str, int]


@app.actor(expires="30d")
class Cart(Actor[CartState]):
    def initial(self) -> CartState:
        return {"items": {}}

    def add(self, sku: str, quantity: int) -> int:
        assert_type(self.state, CartState)
        self.schedule("reminder", "1h", self.remind, sku)
        self.schedule("reminder", "1h", self.remind, 1)  # type: ignore[arg-type]
        self.send(send_receipt, self.key)
        self.send(send_receipt, self.key, notify=self.sent)
        self.send(send_receipt, 1)  # type: ignore[call-overload]
        return len(self.state["items"])

    async def remind(self, sku: str) -> str:
        return sku

    def sent(self, end: ChildEnd) -> None: ...


async def buy_label(order_id: str) -> bytes:
    return b""


@app.workflow
async def ship(ctx: Workflow, order_id: str, parcels: int = 1) -> float:
    return 0.0


@app.workflow(version=2)
async def fulfil(ctx: Workflow, order_id: str) -> str:
    assert_type(await ctx.step(buy_label, order_id), bytes)
    assert_type(await ctx.options(retries=3).step(len, order_id), int)
    assert_type(await ctx.call(send_receipt, order_id), str)
    assert_type(ctx.call(ship, order_id, parcels=2), Child[float])
    assert_type(await asyncio.gather(ctx.call(count, "a"), ctx.step(buy_label, "a")), tuple[int, bytes])
    await ctx.send(Cart.ref("alice").method(Cart.add), "mug", 1)
    await ctx.send(ship.handle(order_id).inbox("picked"), {"by": "ada"})
    ctx.step(buy_label, 1)  # type: ignore[call-overload]
    ctx.call(ship, 1)  # type: ignore[arg-type]
    ctx.send(Cart.ref("alice").method(Cart.add), "mug")  # type: ignore[call-overload]
    ctx.on_failure(buy_label)  # type: ignore[call-arg]
    return order_id


async def runs() -> None:
    assert_type(await fulfil.start("ord_1"), Handle[str])
    assert_type(await (await fulfil.start("ord_1", key="ord_1")).get(timeout=10), str)
    assert_type(await ship.start("ord_1", key="ord_1"), Handle[float])
    assert_type(await ship.start("ord_1", 2, key="ord_1"), Handle[float])
    assert_type(await ship.with_options(key="ord_1").start(order_id="ord_1"), Handle[float])
    assert_type(await Cart.ref("alice").call(Cart.add, "mug", 2), int)
    assert_type(await Cart.ref("alice").call(Cart.remind, "mug"), str)
    assert_type(await Cart.ref("alice").state(), CartState)
    await fulfil.start(1)  # type: ignore[call-overload]
    await fulfil.start(1, key="ord_1")  # type: ignore[call-overload]
    await Cart.ref("alice").call(Cart.add, 2, "mug")  # type: ignore[call-overload]
    await Cart.ref("alice").send(Cart.add, "mug")  # type: ignore[call-arg]

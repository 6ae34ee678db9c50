"""The cart and the workflow on a real node, whose clock the tests move."""

from collections.abc import AsyncIterator, Callable

import pytest

from cart import Cart
from fulfilment import fulfil
from quorate_client import Reject, WorkflowCancelledError, WorkflowFailedError
from quorate_client.testing import Environment, Harness, replay
from shop import PRICES, app


@pytest.fixture
async def env(quorate_test: Callable[..., Harness]) -> AsyncIterator[Environment]:
    async with quorate_test(app) as env:
        for sku in PRICES:
            await app.inventory.put(sku, on_hand=10)
        yield env


async def mails() -> list[str]:
    """Their texts, oldest first."""
    tasks = (await app.tasks.list(queue="mail"))["data"]
    return [task["payload"]["args"][1] for task in reversed(tasks)]


async def order_status() -> tuple[str, str]:
    (order,) = (await app.orders.list())["data"]
    return order["status"], order["payment_status"]


async def test_a_cart_reminds_once_an_hour_after_the_last_addition(env: Environment) -> None:
    cart = Cart.ref("ada")
    await cart.call(Cart.add, "mug", 1)
    await env.advance("40m")
    assert await cart.call(Cart.add, "mug", 2) == {"mug": 3}
    await env.advance("40m")
    assert await mails() == []
    await env.advance("1d")
    assert await mails() == ["Your cart is waiting."]


async def test_a_cart_is_bought_once_shipped_and_reviewed_after_a_week(env: Environment) -> None:
    cart, run = Cart.ref("ada"), fulfil.handle("first")
    await cart.call(Cart.add, "mug", 2)
    await cart.call(Cart.check_out, "first", "pm_card_ok")
    with pytest.raises(Reject, match="empty"):
        await cart.call(Cart.check_out, "second", "pm_card_ok")
    await env.settle()
    await run.signal("picked")
    await env.advance("6d")
    assert (await order_status(), len(await mails())) == (("fulfilled", "captured"), 1)
    await env.advance("2d")
    assert (await app.orders.get(await run.get()))["total"]["amount"] == 3998
    assert (await mails())[1:] == ["How do you like your purchase?"]
    await replay(fulfil, await run.journal())


async def test_an_order_that_nobody_picks_is_refunded(env: Environment) -> None:
    run = await fulfil.start("ada", {"mug": 2}, "pm_card_ok")
    await env.advance("3d")
    with pytest.raises(WorkflowFailedError, match="TimeoutError"):
        await run.get()
    assert await order_status() == ("cancelled", "refunded")
    assert await mails() == ["We cannot ship your order, and refund it."]


async def test_a_cancelled_purchase_is_refunded(env: Environment) -> None:
    run = await fulfil.start("ada", {"mug": 2}, "pm_card_ok")
    await env.settle()
    await run.cancel()
    with pytest.raises(WorkflowCancelledError):
        await run.get()
    assert await order_status() == ("cancelled", "refunded")


async def test_a_declined_card_fails_the_purchase(env: Environment) -> None:
    run = await fulfil.start("ada", {"mug": 2}, "pm_card_declined")
    with pytest.raises(WorkflowFailedError, match="payment-declined"):
        await run.get()
    assert (await app.inventory.get("mug"))["available"] == 10
    await env.settle()
    assert await mails() == ["We cannot accept your order."]

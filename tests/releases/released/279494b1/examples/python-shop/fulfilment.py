"""A purchase from payment to review, as a workflow. While it waits for days, it occupies no worker.

A step whose worker dies runs again with the same `idempotency_key`. A step that was recorded never runs again.
"""

import uuid

from quorate_client import Fail, Retry, StepFailedError, Workflow, current_step
from shop import PRICES, app


@app.workflow
async def fulfil(ctx: Workflow, customer: str, items: dict[str, int], card: str) -> str:
    """Returns the id of the order. If it fails or is cancelled, the customer gets back what is not shipped."""
    order_id = await ctx.step(place_order, customer, items, card)
    ctx.on_failure(cancel_order, order_id)
    try:
        await ctx.options(retries=100).step(check_payment, order_id)
    except StepFailedError:
        await ctx.send(send_mail, customer, "We cannot accept your order.")
        raise
    ctx.progress({"order": order_id, "stage": "picking"})
    try:
        await ctx.signal("picked", timeout="2d")
    except TimeoutError:
        await ctx.send(send_mail, customer, "We cannot ship your order, and refund it.")
        raise
    label = await ctx.step(buy_label, order_id)
    await ctx.step(ship, order_id, label)
    ctx.progress({"order": order_id, "stage": "shipped"})
    await ctx.call(send_mail, customer, f"Your parcel {label} is on its way.")
    await ctx.sleep("7d")
    await ctx.call(send_mail, customer, "How do you like your purchase?")
    return order_id


async def place_order(customer: str, items: dict[str, int], card: str) -> str:
    order = await app.orders.place(
        customer_id=customer,
        items=[{"sku": sku, "quantity": count, "unit_price": PRICES[sku]} for sku, count in sorted(items.items())],
        currency="USD",
        payment_method=card,
        wait=10,
        idempotency_key=current_step().idempotency_key,
    )
    return order["id"]


async def check_payment(order_id: str) -> None:
    order = await app.orders.get(order_id)
    if "reason" in order:
        raise Fail(order["reason"]["code"])
    if order["payment_status"] != "captured":
        raise Retry(f"the order is {order['status']}", after=5)


async def cancel_order(order_id: str) -> None:
    order = await app.orders.get(order_id)
    if "reason" not in order and order["fulfillment_status"] != "fulfilled":
        await app.orders.cancel(order_id, strict=True, wait=10, idempotency_key=current_step().idempotency_key)


def buy_label(order_id: str) -> str:
    """A real shop asks its carrier here, and passes the key on."""
    return uuid.uuid5(uuid.NAMESPACE_URL, current_step().idempotency_key).hex[:12].upper()


async def ship(order_id: str, label: str) -> None:
    await app.orders.fulfill(order_id, tracking=label, idempotency_key=current_step().idempotency_key)


@app.task(queue="mail")
async def send_mail(customer: str, text: str) -> None:
    print(f"mail to {customer}: {text}", flush=True)

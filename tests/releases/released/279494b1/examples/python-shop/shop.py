"""The tasks of the shop: take the stock, charge the card, send a receipt, and report every night.

A task may run twice, for example if its worker dies. So each step has an idempotency key that follows from the order,
and `process_order` changes an order only if it is still as it was read.
"""

from quorate_client import ConflictError, Quorate, Retry, current_task

app = Quorate()  # the nodes in QUORATE_URL

PRICES = {"mug": 1999, "shirt": 2900}


@app.task(queue="stock")
async def process_order(order_id: str) -> None:
    """Reserves the goods, or rejects the order."""
    order, version = await app.documents.get_with_version("orders", order_id)
    if order["status"] == "new":
        try:
            held = await app.inventory.reserve(
                [{"sku": order["sku"], "quantity": order["quantity"]}], ttl="1h", idempotency_key=f"{order_id}-stock"
            )
            changes = {"status": "reserved", "reservation": held["id"]}
        except ConflictError as error:
            changes = {"status": "rejected", "reason": error.code}
        order = await app.documents.patch("orders", order_id, changes, if_version=version)
    if order["status"] == "reserved":
        await charge.with_options(idempotency_key=f"{order_id}-charge").delay(order_id)


@app.task(queue="payments", retries=20)
async def charge(order_id: str) -> None:
    """Charges the card, and takes or releases the goods."""
    order = await app.documents.get("orders", order_id)
    payment = await app.payments.create(
        amount={"amount": PRICES[order["sku"]] * order["quantity"], "currency": "USD"},
        payment_method=order["card"],
        capture=True,
        wait=10,
        idempotency_key=f"{order_id}-payment",
    )
    if payment["status"] == "declined":
        await app.inventory.release(order["reservation"])
        await app.documents.patch("orders", order_id, {"status": "declined"})
    elif payment["status"] == "captured":
        await app.inventory.commit(order["reservation"])
        await app.documents.patch("orders", order_id, {"status": "paid", "payment": payment["id"]})
        await send_receipt.with_options(idempotency_key=f"{order_id}-receipt").delay(order_id)
    else:
        raise Retry(f"the payment is {payment['status']}", after=2)


@app.task(queue="mail", rate="50/s")
def send_receipt(order_id: str) -> str:
    """A plain function: it runs in a thread, so it may block."""
    print(f"receipt for order {order_id}, message id {current_task().id}", flush=True)
    return order_id


@app.every("0 3 * * *", timezone="Europe/Berlin", queue="reports")
async def report() -> dict[str, int]:
    """Units sold of each article."""
    return {sku: (await app.inventory.get(sku))["committed"] for sku in PRICES}

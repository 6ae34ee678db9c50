@app.task
async def charge(order_id: str) -> None:
    ...
    await send_receipt.with_options(idempotency_key=f"receipt-{order_id}").delay(order_id)

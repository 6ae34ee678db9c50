app = Quorate("http://127.0.0.1:8080")

@app.task(queue="mail", retries=5)
async def send_receipt(order_id: str) -> str: ...

await send_receipt.delay("ord_1")

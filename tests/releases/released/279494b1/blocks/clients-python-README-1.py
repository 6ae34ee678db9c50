from quorate_client import Quorate

app = Quorate("http://127.0.0.1:8080")  # with a list of nodes, it fails over between them


@app.task(queue="mail", retries=5, rate="20/s")
async def send_receipt(order_id: str) -> str: ...


await send_receipt.delay("ord_1")  # returns when a majority of the nodes has the task on disk
result = await send_receipt.apply_async("ord_1", countdown=60).get(timeout=120)


@app.every("0 3 * * *", timezone="Europe/Berlin")
async def report(): ...

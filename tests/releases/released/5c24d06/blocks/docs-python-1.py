from quorate_client import Quorate

app = Quorate(["http://n1:8080", "http://n2:8080", "http://n3:8080"])

@app.task(queue="mail", retries=5)
async def send_receipt(order_id: str) -> str: ...

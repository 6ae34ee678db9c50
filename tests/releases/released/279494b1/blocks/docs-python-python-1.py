# mail.py
from quorate_client import Quorate

app = Quorate(["http://127.0.0.1:8080", "http://127.0.0.1:8081", "http://127.0.0.1:8082"])

@app.task(queue="mail", retries=5)
async def send_receipt(order_id: str) -> str:
    return f"sent the receipt for {order_id}"

# orders/tasks.py
from quorate_client.django import app

@app.task(queue="mail")
def send_receipt(order_id: UUID) -> None: ...

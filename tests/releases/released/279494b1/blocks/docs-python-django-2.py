# orders/tasks.py
from uuid import UUID
from quorate_client.django import app

@app.task(queue="mail")
def send_receipt(order_id: UUID) -> None: ...

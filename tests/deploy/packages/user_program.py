"""A user's program with one task and one order. It prints their results as JSON."""

import json
import os

from quorate_client import Quorate

app = Quorate(os.environ["QUORATE_URL"])


@app.task(name="add")
def add(a: int, b: int) -> int:
    return a + b


if __name__ == "__main__":
    app.sync.inventory.put("mug", on_hand=10)
    order = app.sync.orders.place(
        customer_id="alice",
        currency="USD",
        payment_method="pm_card_ok",
        items=[{"sku": "mug", "quantity": 2, "unit_price": 1999}],
        wait=30,
    )
    print(json.dumps({"sum": add.delay(2, 3).wait(timeout=60), "order": order}))

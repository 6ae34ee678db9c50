# carts.py
from typing import TypedDict
from quorate_client import Actor, Quorate, Reject

app = Quorate("http://127.0.0.1:8080")

@app.task
def send_reminder(customer: str) -> None:
    print(f"{customer} has left something in the cart")

class CartState(TypedDict):
    items: dict[str, int]

@app.actor(expires="30d")
class Cart(Actor[CartState]):
    def initial(self) -> CartState:
        return {"items": {}}

    def add(self, sku: str, quantity: int) -> int:
        if quantity < 1:
            raise Reject("quantity must be positive")
        self.state["items"][sku] = self.state["items"].get(sku, 0) + quantity
        self.schedule("reminder", "1h", self.remind)
        return len(self.state["items"])

    def remind(self) -> None:
        self.send(send_reminder, self.key)

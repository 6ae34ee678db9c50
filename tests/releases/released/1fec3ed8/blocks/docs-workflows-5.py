from typing import TypedDict
from quorate_client import Actor, ChildEnd, Reject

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
        self.send(send_reminder, self.key)       # a task, committed with the state

count = await Cart.ref("alice").call(Cart.add, "mug", 2)
await Cart.ref("alice").send(Cart.add, "mug", 1)
state = await Cart.ref("alice").state()          # needs no worker

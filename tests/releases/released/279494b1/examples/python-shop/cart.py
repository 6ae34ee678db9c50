"""A customer's cart, as an actor. It takes one message at a time, so two browser tabs need no lock."""

from fulfilment import fulfil, send_mail
from quorate_client import Actor, Reject
from shop import PRICES, app

Items = dict[str, int]
"""The quantity of each SKU."""

QUANTITY_MAX = 100


@app.actor(expires="30d")
class Cart(Actor[Items]):
    """Its key is the customer."""

    def initial(self) -> Items:
        return {}

    def add(self, sku: str, quantity: int) -> Items:
        total = self.state.get(sku, 0) + quantity
        if sku not in PRICES:
            raise Reject(f"the shop has no {sku}")
        if quantity < 1 or total > QUANTITY_MAX:
            raise Reject(f"a cart takes 1 to {QUANTITY_MAX} of each article")
        self.state[sku] = total
        # The timer replaces the one before, so the reminder comes an hour after the last addition.
        self.schedule("reminder", "1h", self.remind)
        return self.state

    def remove(self, sku: str) -> Items:
        self.state.pop(sku, None)
        return self.state

    def remind(self) -> None:
        if self.state:
            self.send(send_mail, self.key, "Your cart is waiting.")

    def check_out(self, purchase: str, card: str) -> None:
        """One commit empties the cart and starts the workflow, so a second click finds nothing to buy."""
        if not self.state:
            raise Reject("the cart is empty")
        self.send(fulfil.with_options(key=purchase), self.key, self.state, card)
        self.state = {}
        self.unschedule("reminder")

"""The orders that the last release has left open end correctly under this build, and are in the work lists.

open_orders.py OLD_BINARY NEW_BINARY
"""

import shutil
import sys
import uuid

from harness.nodes import Nodes
from harness.waiting import wait_until

ON_HAND = 100
STOCKED = ["a", "b", "c", "y", "z"]
MISSING = "m"


class Shop:
    def __init__(self, nodes):
        self.nodes = nodes

    def send(self, method, path, body=None):
        headers = {} if method == "GET" else {"idempotency-key": str(uuid.uuid4())}
        status, answer = self.nodes.call(0, method, "/v1" + path, body, timeout=30, headers=headers)
        assert status < 300, (method, path, answer)
        return answer

    def place(self, skus, **terms):
        """Orders one unit of each SKU for 10.00, and returns the order's id."""
        items = [{"sku": sku, "quantity": 1, "unit_price": 1000} for sku in skus]
        return self.send("POST", "/orders", {"customer_id": "ada", "currency": "EUR", "items": items} | terms)["id"]

    def wait_for(self, order, status):
        wait_until(f"{order} is {status}", lambda: self.send("GET", f"/orders/{order}")["status"] == status)

    def account(self, order):
        """The amounts that are paid, credited and due."""
        found = self.send("GET", f"/orders/{order}")
        return [found.get(f"amount_{name}", {"amount": 0})["amount"] for name in ("paid", "credited", "due")]

    def listed(self, query):
        return {order["id"] for order in self.send("GET", f"/orders?limit=100&{query}")["data"]}


def euros(amount):
    return {"amount": {"amount": amount, "currency": "EUR"}}


def leave_open(shop):
    """Returns the ids of the invoices, of the backorders, and of the orders whose charge is in progress."""
    for sku in STOCKED:
        shop.send("PUT", f"/inventory/{sku}", {"on_hand": ON_HAND})
    shop.send("PUT", f"/inventory/{MISSING}", {"on_hand": 0, "backorder_limit": 10})
    invoices = [shop.place("abc", payment="external") for _ in range(2)]
    # Orders of up to three lines reserve through a chain, and larger ones through a batch.
    backorders = [shop.place(skus, payment_method="pm_card_ok", backorder=True) for skus in ("m", "amz", "abmyz")]
    for invoice in invoices:
        shop.wait_for(invoice, "confirmed")
    for backorder in backorders:
        shop.wait_for(backorder, "backordered")
    returned = f"/orders/{invoices[1]}"
    shop.send("POST", f"{returned}/fulfillments")
    shop.send("POST", f"{returned}/returns", {"items": [{"sku": "a", "quantity": 1}]})
    shop.send("POST", f"{returned}/payments", euros(500))
    charging = [shop.place(skus, payment_method="pm_card_slow") for skus in ("a", "ab", "abcyz")]
    return invoices, backorders, charging


def finish(shop, invoices, backorders, charging):
    unpaid, partly_paid = invoices
    assert shop.listed("payment_status=due") == set(invoices)
    assert shop.listed("status=backordered") == set(backorders)
    assert [shop.account(invoice) for invoice in invoices] == [[0, 0, 3000], [500, 1000, 1500]]
    for order in charging:
        shop.wait_for(order, "confirmed")
    assert shop.listed("to_ship=true") == {unpaid, *charging}

    shop.send("POST", f"/inventory/{MISSING}/adjustments", {"delta": 3, "reason": "delivery"})
    for backorder in backorders:
        shop.wait_for(backorder, "confirmed")
    assert shop.listed("to_ship=true") == {unpaid, *charging, *backorders}
    assert [shop.account(order)[0] for order in [*backorders, *charging]] == [1000, 3000, 5000, 1000, 2000, 5000]

    shop.send("POST", f"/orders/{unpaid}/payments", euros(3000))
    shop.send("POST", f"/orders/{partly_paid}/credits", euros(1500) | {"reason": "goodwill"})
    assert [shop.account(invoice) for invoice in invoices] == [[3000, 0, 0], [500, 2500, 0]]
    assert shop.listed("payment_status=due") == set()

    sold = {"a": 6, "b": 5, "c": 3, "y": 2, "z": 3}
    wanted = {sku: (ON_HAND - units, 0) for sku, units in sold.items()} | {MISSING: (0, 0)}

    def levels():
        return {stock["sku"]: (stock["on_hand"], stock["reserved"]) for stock in shop.send("GET", "/inventory")["data"]}

    wait_until(f"the stocks have {wanted}", lambda: levels() == wanted)


def main():
    old, new = sys.argv[1:]
    with Nodes(old, ["http.drain_delay=0s"]) as nodes:
        shop = Shop(nodes)
        nodes.start_all()
        nodes.all_shards_owned()
        orders = leave_open(shop)
        # The slow card's authorization takes 2 s, so the kill interrupts it.
        for node in range(nodes.count):
            nodes.end_node(node)
        nodes.binary = new
        nodes.start_all()
        wait_until("the new lists serve", lambda: nodes.call(0, "GET", "/v1/orders?payment_status=due")[0] == 200)
        finish(shop, *orders)
    shutil.rmtree(nodes.folder)
    print("The open orders have ended correctly.")


if __name__ == "__main__":
    main()

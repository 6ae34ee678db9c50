"""A shop's day: it imports its stock, sells while a node is killed, ships, and takes returns."""

from concurrent.futures import ThreadPoolExecutor

from clients import Json, Shop, card, refunded_at_stripe, stripe

SHOPIFY_INVENTORY = """\
Handle,Title,Option1 Name,Option1 Value,SKU,HS Code,COO,Location,Incoming,Unavailable,Committed,Available,On hand
atlas,"Atlas, 2nd edition",Title,Default Title,BOOK-1,,,Shop,0,0,0,100,100
lamp,Lamp,Color,Grün,LAMP / Grün,,,Shop,0,0,0,80,80
"""
BOOK, LAMP = "BOOK-1", "LAMP / Grün"
ORDERS = 36
TOTAL = 10_700 + 11_900 + 595
# By the order's number, in turn: the body of its return, and the refund.
RETURNS: list[tuple[Json | None, int]] = [
    ({"items": [{"sku": BOOK, "quantity": 1}]}, 10_700),
    ({"items": [{"sku": LAMP, "quantity": 1}], "restock": False}, 11_900),
    ({"refund_shipping": True}, TOTAL),
    (None, 0),
]


def is_declined(number: int) -> bool:
    return number % 9 == 8


def place(shop: Shop, number: int) -> str:
    if number == ORDERS // 2:
        shop.nodes.end_node(2)
    order = {
        "customer_id": f"customer-{number}",
        "currency": "EUR",
        "payment_method": card("4000000000000341" if is_declined(number) else "4242424242424242"),
        "items": [{"sku": sku, "quantity": 1, "unit_price": 10_000} for sku in (BOOK, LAMP)],
        "adjustments": [
            {"type": "tax", "name": "VAT 7 %", "amount": 700, "sku": BOOK},
            {"type": "tax", "name": "VAT 19 %", "amount": 1900, "sku": LAMP},
            {"type": "shipping", "amount": 500},
            {"type": "tax", "name": "VAT 19 %", "amount": 95, "on": "shipping"},
        ],
    }
    return f"/v1/orders/{shop.send('POST', '/v1/orders', order)['id']}"


def ship_and_take_back(shop: Shop, number: int, path: str) -> Json:
    if is_declined(number):
        return shop.reaches(path, "cancelled")
    shop.reaches(path, "confirmed")
    shop.send("POST", f"{path}/fulfillments", {})
    body, refund = RETURNS[number % len(RETURNS)]
    if body is not None:
        shop.send("POST", f"{path}/returns", body)
    return shop.until(path, lambda order: order["refunded"]["amount"] == refund)


def test_books_agree_with_stripes_after_sales_a_killed_node_and_returns(shop: Shop) -> None:
    shop.send("POST", "/v1/inventory/import", SHOPIFY_INVENTORY)
    with ThreadPoolExecutor(6) as pool:
        paths = list(pool.map(lambda number: place(shop, number), range(ORDERS)))
        orders = list(pool.map(lambda number: ship_and_take_back(shop, number, paths[number]), range(ORDERS)))

    listed = stripe("GET", "/v1/payment_intents?limit=1000")["data"]
    paid = [intent for intent in listed if intent["status"] == "succeeded"]
    sold = [number for number in range(ORDERS) if not is_declined(number)]
    assert sorted(intent["metadata"]["order_id"] for intent in paid) == sorted(orders[number]["id"] for number in sold)
    for number in sold:
        refund = RETURNS[number % len(RETURNS)][1]
        payment = shop.send("GET", f"/v1/payments/{orders[number]['payment_id']}")
        [intent] = (intent for intent in paid if intent["id"] == payment["gateway_reference"])
        assert orders[number]["total"]["amount"] == payment["captured"]["amount"] == intent["amount"] == TOTAL
        assert payment["refunded"]["amount"] == refund
        assert refunded_at_stripe(intent["id"]) == ([refund] if refund else [])

    turns = [number % len(RETURNS) for number in sold]
    on_hand = {BOOK: 100 - len(sold) + turns.count(0) + turns.count(2), LAMP: 80 - len(sold) + turns.count(2)}
    shop.until("/v1/inventory", lambda page: {stock["sku"]: stock["on_hand"] for stock in page["data"]} == on_hand)

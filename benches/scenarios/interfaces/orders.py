"""SKUs and orders that follow from a seed."""

import itertools
import random
import string
from typing import Any

Order = dict[str, Any]

SKUS = 2000
# The clients send the orders in a cycle, each time with a new idempotency key.
ORDERS = 1000
ASCII = [string.digits, string.ascii_uppercase + string.digits + "-", string.ascii_letters + "_./ "]
NOT_ASCII = ["abdeghlnrstäöüßéñçø -", "абвгдежзиклмнопрст-0123", "茶碗皿箸鍋青赤白大小カップ한국컵🍵"]


def make_skus(seed: int) -> list[str]:
    """The most popular SKU comes first."""
    rng = random.Random(seed)
    skus: dict[str, None] = {}
    while len(skus) < SKUS:
        is_ascii = rng.random() < 2 / 3
        letters = rng.choice(ASCII if is_ascii else NOT_ASCII)
        length = min(round(rng.lognormvariate(2.6, 0.6)), 64 if is_ascii else 40)
        # The shop would remove spaces at the ends.
        sku = "".join(rng.choices(letters, k=length)).strip()
        if len(sku) >= 3:
            skus[sku] = None
    return list(skus)


def make_orders(seed: int, skus: list[str], lines: int) -> list[Order]:
    """Bodies for `POST /v1/orders`. The SKUs of an order differ."""
    if not 1 <= lines <= len(skus) // 2:
        raise ValueError(f"an order can have 1 to {len(skus) // 2} lines, not {lines}")
    rng = random.Random(f"{seed} {lines}")
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(skus) + 1)))
    orders = []
    for _ in range(ORDERS):
        chosen: dict[str, None] = {}
        while len(chosen) < lines:
            chosen |= dict.fromkeys(rng.choices(skus, cum_weights=weights, k=lines - len(chosen)))
        items = [{"sku": sku, "quantity": rng.randint(1, 3), "unit_price": rng.randint(199, 19_999)} for sku in chosen]
        customer = f"cus_{rng.randrange(10**9)}"
        orders.append({"customer_id": customer, "items": items, "currency": "USD", "payment_method": "pm_card_ok"})
    return orders

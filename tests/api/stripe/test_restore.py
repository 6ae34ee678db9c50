"""An old backup is restored, and `quorate reconcile` finds what the shop has forgotten."""

import json
import re
from pathlib import Path

from clients import Json, Shop, refunded_at_stripe, stripe
from conftest import cluster

ORDER = {
    "customer_id": "ada",
    "currency": "EUR",
    "payment_method": "pm_card_visa",
    "items": [{"sku": "mug", "quantity": 2, "unit_price": 2500}],
}
# More than one page of Stripe's lists.
LATER_PAYMENTS = 27


def place(shop: Shop, key: str) -> str:
    path = f"/v1/orders/{shop.send('POST', '/v1/orders', ORDER, key)['id']}"
    shop.reaches(path, "confirmed")
    return path


def refund(shop: Shop, path: str, amount: int) -> None:
    expected = shop.send("GET", path)["refunded"]["amount"] + amount
    shop.send("POST", f"{path}/refunds", {"amount": {"amount": amount, "currency": "EUR"}})
    shop.until(path, lambda body: body["refunded"]["amount"] == expected)


def intent_of(shop: Shop, path: str) -> str:
    return str(shop.send("GET", path.replace("orders/ord_", "payments/pay_"))["gateway_reference"])


def at_stripe(objects: str) -> set[str]:
    return {found["id"] for found in stripe("GET", f"/v1/{objects}?limit=1000")["data"]}


def reconcile(shop: Shop, *arguments: str) -> tuple[int, list[Json]]:
    done = shop.run("reconcile", "--json", *arguments)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout)["differences"]


def references(differences: list[Json], kind: str) -> list[str]:
    return sorted(difference["gateway_reference"] for difference in differences if difference["type"] == kind)


def test_reconcile_finds_each_charge_and_refund_since_the_backup(directory: Path) -> None:
    backup = str(directory / "old.qb")
    with cluster(directory, 1) as shop:
        shop.send("PUT", "/v1/inventory/mug", {"on_hand": 10})
        early, held = place(shop, "early"), shop.pay("pm_card_visa", 900)
        shop.reaches(held, "authorized")
        assert shop.run("backup", backup).returncode == 0
        intents_before = at_stripe("payment_intents")

        refund(shop, early, 500)
        shop.send("POST", f"{held}/capture", {})
        late = place(shop, "late")
        refund(shop, late, 700)
        payments = [shop.pay("pm_card_visa", 100 + number, capture=True) for number in range(LATER_PAYMENTS)]
        for path in [held, *payments]:
            shop.reaches(path, "captured")
            refund(shop, path, 50)
        early_intent, held_intent, late_intent = (intent_of(shop, path) for path in (early, held, late))
        assert reconcile(shop) == (0, [])
    stripe("POST", "/v1/refunds", payment_intent=early_intent, amount=300)
    intents = at_stripe("payment_intents")

    with cluster(directory, 1) as shop:
        restored = shop.run("restore", backup)
        advice = re.search(r"`quorate reconcile (--since \S+) --apply`", restored.stderr)
        assert restored.returncode == 0 and advice, restored.stderr
        since, requests_before = advice[1].split(), len(shop.requests_to_stripe())

        for arguments in (since, [*since, "--apply"]):
            code, differences = reconcile(shop, *arguments)
            assert code == 1
            assert references(differences, "unrecorded_charge") == sorted(intents - intents_before)
            assert references(differences, "unrecorded_refund") == sorted(at_stripe("refunds"))
            assert references(differences, "missed_outcome") == [held_intent]
            assert references(differences, "charge_without_order") == [late_intent]
        assert [found["type"] for found in differences if not found["resolved"]] == ["charge_without_order"]
        assert {request["method"] for request in shop.requests_to_stripe()[requests_before:]} == {"GET"}
        shop.until(early, lambda order: order["refunded"]["amount"] == 800)
        for number, path in enumerate(payments):
            payment = shop.send("GET", path)
            assert (payment["captured"]["amount"], payment["refunded"]["amount"]) == (100 + number, 50)
        listed = shop.run("reconcile", *since)
        assert late_intent in listed.stdout and "50.00 EUR" in listed.stdout and "remain: 1" in listed.stderr

        # The client places the lost order again. It takes the recorded charge, with its refund.
        assert place(shop, "late") == late
        shop.until(late, lambda order: order["refunded"]["amount"] == 700)
        assert at_stripe("payment_intents") == intents
        # A new refund is made, although a forgotten one had its amount and would have had its key.
        refund(shop, early, 500)
        assert refunded_at_stripe(early_intent) == [300, 500, 500]
        assert reconcile(shop, *since) == (0, [])

"""Payments from end to end, and the requests that they cause."""

import importlib
import re
import sys
import types
import typing
from typing import Any

import pytest
import requests
import stripe as official
from typing_extensions import get_type_hints

from clients import API_KEY, Json, Shop, card, refunded_at_stripe, stripe, wait

GOOD = "4242424242424242"
NEEDS_CONFIRMATION = "4000002500003155"
DECLINED = "4000000000000341"

# The names of the official package's parameter types. `ID` stands for the id of an object.
TYPES = {
    "POST /v1/payment_intents": "PaymentIntentCreateParams",
    "GET /v1/payment_intents": "PaymentIntentListParams",
    "GET /v1/payment_intents/ID": "PaymentIntentRetrieveParams",
    "POST /v1/payment_intents/ID/confirm": "PaymentIntentConfirmParams",
    "POST /v1/payment_intents/ID/capture": "PaymentIntentCaptureParams",
    "POST /v1/payment_intents/ID/cancel": "PaymentIntentCancelParams",
    "POST /v1/refunds": "RefundCreateParams",
    "GET /v1/refunds": "RefundListParams",
    "GET /v1/disputes": "DisputeListParams",
}


def euros(amount: int) -> Json:
    return {"amount": {"amount": amount, "currency": "EUR"}}


def intent_of(payment: Json) -> Json:
    return stripe("GET", f"/v1/payment_intents/{payment['gateway_reference']}")


def test_payment_is_captured_at_once_and_refunded_in_parts(shop: Shop) -> None:
    path = shop.pay("pm_card_visa", 10_000, capture=True, metadata={"cart[7]": "ö & ü"})
    intent = intent_of(shop.reaches(path, "captured"))
    assert (intent["status"], intent["amount"], intent["currency"]) == ("succeeded", 10_000, "eur")
    assert len(intent["metadata"].pop("quorate_shop")) == 32
    assert intent["metadata"] == {"cart(7)": "ö & ü", "payment_id": path.rsplit("/")[-1]}
    # More than one page of refunds.
    for amount in range(1, 31):
        shop.send("POST", f"{path}/refunds", euros(amount))
        shop.until(path, lambda payment: payment["refunds"][-1]["status"] == "succeeded")
    shop.send("POST", f"{path}/refunds", {})
    shop.until(path, lambda payment: payment["refunded"]["amount"] == 10_000)
    assert refunded_at_stripe(intent["id"]) == [*range(1, 31), 10_000 - 465]


def test_authorization_is_captured_in_part_or_voided(shop: Shop) -> None:
    captured, voided = (shop.pay(card(GOOD), 2000) for _ in range(2))
    for path in (captured, voided):
        assert intent_of(shop.reaches(path, "authorized"))["status"] == "requires_capture"
    shop.send("POST", f"{captured}/capture", euros(1500))
    shop.send("POST", f"{voided}/void", {})
    charge = intent_of(shop.reaches(captured, "captured"))["latest_charge"]
    assert charge["amount"] - charge["amount_refunded"] == 1500
    assert intent_of(shop.reaches(voided, "voided"))["status"] == "canceled"


def test_saved_card_is_charged_for_its_customer(shop: Shop) -> None:
    customer, method = stripe("POST", "/v1/customers", email="ada@example.com")["id"], card(GOOD)
    stripe("POST", f"/v1/payment_methods/{method}/attach", customer=customer)
    path = shop.pay(method, 700, capture=True, gateway_customer=customer)
    assert intent_of(shop.reaches(path, "captured"))["customer"] == customer


def test_refused_card_and_unknown_card_are_declined(shop: Shop) -> None:
    assert shop.reaches(shop.pay(card(DECLINED), 700), "declined")["reason"] == "card_declined"
    assert shop.reaches(shop.pay("pm_nobodys", 700), "declined")["reason"] == "resource_missing"


@pytest.mark.parametrize(
    ("success", "ours", "theirs"), [(True, "captured", "succeeded"), (False, "declined", "canceled")]
)
def test_customer_confirms_with_3d_secure(shop: Shop, success: bool, ours: str, theirs: str) -> None:
    path = shop.pay(card(NEEDS_CONFIRMATION), 700, capture=True)
    waiting = shop.reaches(path, "requires_action")
    secret = waiting["next_action"]["client_secret"]
    stripe(
        "POST",
        f"/v1/payment_intents/{waiting['gateway_reference']}/_authenticate",
        client_secret=secret,
        success=success,
    )
    assert intent_of(shop.reaches(path, ours))["status"] == theirs


def test_signed_webhook_reports_a_capture_at_stripe(shop: Shop) -> None:
    path = shop.pay(card(GOOD), 900)
    # An authorized payment asks nothing, so only the webhook can tell it.
    stripe("POST", f"/v1/payment_intents/{shop.reaches(path, 'authorized')['gateway_reference']}/capture")
    assert shop.reaches(path, "captured")["captured"]["amount"] == 900


def test_backorder_is_charged_when_its_stock_arrives(shop: Shop) -> None:
    shop.send("PUT", "/v1/inventory/mug", {"on_hand": 0, "backorder_limit": 1})
    items = [{"sku": "mug", "quantity": 1, "unit_price": 2500}]
    order = {"customer_id": "ada", "currency": "EUR", "payment_method": card(GOOD), "items": items, "backorder": True}
    path = f"/v1/orders/{shop.send('POST', '/v1/orders', order)['id']}"
    shop.reaches(path, "backordered")
    shop.send("PUT", "/v1/inventory/mug", {"on_hand": 1})
    shop.reaches(path, "confirmed")


def test_reconcile_finds_no_difference_after_the_tests_above(shop: Shop) -> None:
    done = shop.run("reconcile", "--since", "1h")
    assert (done.returncode, "differences: 0" in done.stdout) == (0, True), done.stdout + done.stderr


def test_confirmation_token_is_sent_with_the_confirmation(shop: Shop) -> None:
    # localstripe does not know this parameter, so the payment gets no further.
    path = f"/v1/payments/{shop.send('POST', '/v1/payments', {**euros(700), 'confirmation_token': 'ctoken_1'})['id']}"
    confirm = f"/v1/payment_intents/{shop.reaches(path, 'unknown')['gateway_reference']}/confirm"
    forms = [request["form"] for request in shop.requests_to_stripe() if request["path"] == confirm]
    assert forms[0] == {"confirmation_token": "ctoken_1"}


def test_refused_parameter_alerts_the_operator_and_declines_nothing(shop: Shop) -> None:
    # localstripe does not know `return_url`.
    path = shop.pay(card(GOOD), 700, return_url="https://shop.example/paid")
    assert "400" in shop.reaches(path, "unknown")["reason"]
    wait("the error is logged", lambda: re.search("ERROR.*a payment needs an operator", shop.logs()))
    assert "Unexpected return_url" in shop.logs() and API_KEY not in shop.logs()
    metrics = "".join(requests.get(f"{node}/metrics", timeout=5).text for node in shop.nodes.urls)
    counts = [int(count) for count in re.findall(r"^quorate_gateway_errors_total (\d+)", metrics, re.MULTILINE)]
    assert len(counts) == shop.nodes.count and sum(counts) > 0


def test_every_parameter_has_its_type_in_the_official_package(shop: Shop) -> None:
    """Checks the requests of the tests above."""
    routes, names = set(), set()
    for request in shop.requests_to_stripe():
        route = f"{request['method']} {re.sub(r'/pi_[^/]+', '/ID', request['path'])}"
        assert request["version"] == official.api_version
        for name, value in request["form"].items():
            assert fits(parameters(TYPES[route]), re.findall(r"[^\[\]]+", name), value), f"{route}: {name}={value}"
        routes.add(route)
        names |= request["form"].keys()
    assert routes == TYPES.keys()
    assert {"confirmation_token", "off_session", "created[gte]"} <= names
    assert {"customer", "return_url", "starting_after", "automatic_payment_methods[allow_redirects]"} <= names


def test_type_check_refuses_wrong_parameters() -> None:
    create = parameters("PaymentIntentCreateParams")
    for name, value in [("capture", "true"), ("capture_method", "later"), ("amount", "1.5"), ("confirm", "1")]:
        assert not fits(create, [name], value), name


def parameters(name: str) -> Any:
    return getattr(importlib.import_module("stripe.params"), name)


def fits(hint: Any, path: list[str], value: str) -> bool:
    """True if the form field with this path and value has the type `hint`."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if isinstance(hint, type) and hasattr(hint, "__required_keys__"):
        # The package imports these names only for type checkers.
        names = (
            {"UntypedStripeObject": list, "StripeContext": object} | vars(typing) | vars(sys.modules[hint.__module__])
        )
        members = get_type_hints(hint, localns=names)
        return bool(path) and path[0] in members and fits(members[path[0]], path[1:], value)
    if origin is typing.Literal:
        return not path and value in arguments
    if origin is dict:
        return len(path) == 1 and fits(arguments[1], [], value)
    if origin in (typing.Union, types.UnionType):
        # The package adds `str` to each enumeration, for values that it does not know yet.
        is_enumeration = any(
            typing.get_origin(choice) is typing.Literal and typing.get_args(choice) != ("",) for choice in arguments
        )
        return any(fits(choice, path, value) for choice in arguments if not (is_enumeration and choice is str))
    return not path and (
        hint is str or (hint is int and value.isdigit()) or (hint is bool and value in ("true", "false"))
    )

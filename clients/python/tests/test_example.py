"""`examples/python-shop`, started as a user would."""

import os
import subprocess
import sys
import uuid
from pathlib import Path

import httpx
import pytest
from harness.ports import free_ports

from conftest import BINARY, wait_until

EXAMPLE = Path(__file__).parents[3] / "examples/python-shop"


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    tmp_path = tmp_path_factory.mktemp("shop")
    first = free_ports(7)
    api = first + 6
    environment = {
        **os.environ,
        "API_PORT": str(api),
        "NODE_PORT": str(first),
        "LINK_PORT": str(first + 3),
        "DATA_DIR": str(tmp_path),
        "QUORATE_BIN": str(BINARY.resolve()),
        "QUORATE__GATEWAY__KIND": "sandbox",
        "STRIPE_PUBLISHABLE_KEY": "pk_test_1",
        "STRIPE_JS_URL": f"http://127.0.0.1:{api}/stripe.js",
        "VIRTUAL_ENV": sys.prefix,
        "PATH": f"{sys.prefix}/bin:{os.environ['PATH']}",
    }
    log = tmp_path / "shop.log"
    with log.open("w") as output:
        process = subprocess.Popen([EXAMPLE / "run"], env=environment, stdout=output, stderr=output)
    try:
        # The API itself waits up to 30 s for the cluster, twice for an order.
        with httpx.Client(base_url=f"http://127.0.0.1:{api}", timeout=60) as client:
            wait_until(lambda: "Uvicorn running" in log.read_text(), "the API has started")
            yield client, log
    finally:
        process.terminate()
        process.wait(timeout=60)
    assert " stopped: " in log.read_text(), "the worker has finished its tasks"
    assert "Traceback" not in log.read_text()
    for port in range(first, first + 7):
        with pytest.raises(httpx.ConnectError):
            httpx.get(f"http://127.0.0.1:{port}/")


def test_orders_are_paid_declined_or_rejected(shop):
    client, log = shop

    def ordered(expected, **order):
        sent = client.post("/orders", json={"sku": "mug", **order})
        assert sent.status_code == 202, sent.text
        path = f"/orders/{sent.json()['id']}"
        wait_until(lambda: client.get(path).json()["status"] == expected, f"{order} is {expected}")
        return client.get(path).json()

    paid = ordered("paid", quantity=2)
    assert paid["payment"].startswith("pay_")
    ordered("declined", quantity=1, card="pm_card_declined")
    assert ordered("rejected", quantity=99)["reason"] == "out-of-stock"
    wait_until(lambda: f"receipt for order {paid['id']}" in log.read_text(), "the receipt is sent")
    assert client.get("/orders/none").status_code == 404


def test_a_cart_is_bought_and_shipped(shop):
    client, log = shop
    assert client.get("/carts/ada").json() == {}
    for sku in ("mug", "shirt", "mug"):
        assert client.post("/carts/ada/items", json={"sku": sku}).status_code == 200
    assert client.delete("/carts/ada/items/shirt").json() == client.get("/carts/ada").json() == {"mug": 2}
    refused = client.post("/carts/ada/items", json={"sku": "vase"})
    assert (refused.status_code, refused.json()) == (422, {"detail": "the shop has no vase"})
    assert client.post("/carts/ada/checkout", json={"card": ""}).status_code == 422
    path = f"/purchases/{client.post('/carts/ada/checkout', json={}).json()['id']}"
    assert client.post("/carts/ada/checkout", json={}).status_code == 422
    wait_until(lambda: client.get(path).status_code == 200, "the purchase has started")
    assert client.post(f"{path}/picked").status_code == 204
    wait_until(lambda: "mail to ada: Your parcel" in log.read_text(), "the parcel is announced")
    assert client.get(path).json()["progress"]["stage"] == "shipped"
    assert client.post(f"{path}/cancel").status_code == 204
    wait_until(lambda: client.get(path).json()["status"] == "cancelled", "nobody asks for a review")
    assert client.post(f"{path}/picked").status_code == 409


def test_the_tests_of_the_example_pass():
    environment = {**os.environ, "QUORATE_BIN": str(BINARY.resolve()), "QUORATE__GATEWAY__KIND": "sandbox"}
    command = [sys.executable, "-m", "pytest", "--quiet", "-p", "no:cacheprovider"]
    done = subprocess.run(command, cwd=EXAMPLE, env=environment, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_checkout_charges_the_servers_price_once(shop):
    client, _ = shop
    assert "/checkout/checkout.js" in client.get("/checkout").text
    assert "javascript" in client.get("/checkout/checkout.js").headers["content-type"]
    settings = client.get("/checkout/settings").json()
    assert (settings["publishable_key"], httpx.URL(settings["stripe_js_url"]).host) == ("pk_test_1", "127.0.0.1")

    def purchase(**changes):
        usual = {"sku": "mug", "quantity": 2, "email": "ada@example.org", "confirmation_token": "ctoken_ok"}
        return {"attempt": str(uuid.uuid4()), **usual, **changes}

    def bought(body):
        sent = client.post("/checkout/orders", json=body)
        assert sent.status_code == 201, sent.text
        path = f"/checkout/orders/{sent.json()['id']}"
        wait_until(lambda: client.get(path).json()["state"] != "open", f"{body} has a result")
        return client.get(path).json()

    cheap = purchase(unit_price=1)
    paid = bought(cheap)
    assert (paid["state"], paid["total"]) == ("paid", 3998)
    assert bought(cheap) == paid
    assert bought(purchase(confirmation_token="ctoken_3ds"))["state"] == "paid"
    assert bought(purchase(confirmation_token="ctoken_declined"))["reason"] == "payment-declined"
    assert bought(purchase(quantity=100))["reason"] == "insufficient-stock"
    assert client.post("/checkout/orders", json=purchase(email="ada")).status_code == 422
    assert client.get("/checkout/orders/ord_none").status_code == 404

"""A cluster of 0.1.5 without tokens is upgraded by the changelog's steps, and no request fails.

tests/releases/upgrade/run names this file, because it has the old binary for QUORATE_PREVIOUS.
"""

import contextlib
import json
import os
import secrets
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
from harness.processes import output
from harness.waiting import wait_until
from lab import BINARY, HERE_ADDRESS, shell

PREVIOUS = os.environ["QUORATE_PREVIOUS"]
HOSTS = (1, 2, 3)
OPEN = {"QUORATE__HTTP__OPEN": "true"}
WAREHOUSE = "10.77.0.1"
ENDPOINT = {"url": f"http://{WAREHOUSE}:9000/hooks", "enabled_events": ["order.confirmed"]}
ORDER = {
    "customer_id": "ada",
    "currency": "EUR",
    "payment_method": "pm_card_ok",
    "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}],
}


class Warehouse(BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.orders.add(event["data"]["object"]["id"])
        self.send_response(204)
        self.end_headers()


@contextlib.contextmanager
def warehouse():
    """Yields the ids of the orders that a receiver at a private address has heard of."""
    shell(f"ip address add {WAREHOUSE}/32 dev lab")
    for i in HOSTS:
        shell(f"ip -n n{i} route add {WAREHOUSE} via {HERE_ADDRESS}")
    with ThreadingHTTPServer((WAREHOUSE, 9000), Warehouse) as server:
        server.orders = set()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.orders
        server.shutdown()


def start_node(lab, i, binary, env=None):
    seeds = ",".join(f"192.0.2.{host}:7101" for host in HOSTS)
    flags = [f"--name=n{i}", f"--listen=192.0.2.{i}:7101", "--http=0.0.0.0:8080", f"--seeds={seeds}"]
    flags += [f"--data-dir={lab.folder}/n{i}", f"--secret-file={lab.folder}/secret"]
    lab.nodes[i] = lab.start(f"n{i}", "ip", "netns", "exec", f"n{i}", binary, "node", *flags, env=env)
    return lab.nodes[i]


def wait_healthy(i, binary):
    """Returns the node's status. Without tokens, only its own machine may ask for that."""

    def status():
        output("ip", "netns", "exec", f"n{i}", binary, "ready")
        return json.loads(output("ip", "netns", "exec", f"n{i}", binary, "status", "--json"))

    return wait_until(f"n{i} is healthy", status, pause=0.3, ignored=(RuntimeError,))


def start_haproxy(lab):
    """Returns a client that knows the cluster by a host name."""
    env = {f"N{i}": f"192.0.2.{i}:8080" for i in HOSTS}
    lab.start("haproxy", "haproxy", "-db", "-f", Path(__file__).parents[3] / "cluster-config/haproxy.cfg", env=env)
    client = httpx.Client(base_url="http://127.0.0.1:8000", headers={"host": "shop.example"}, timeout=90)
    wait_until("HAProxy serves", lambda: client.get("/readyz").is_success, ignored=(httpx.ConnectError,))
    return client


def post(client, path, body):
    return client.post(path, json=body, headers={"idempotency-key": str(uuid.uuid4()), "prefer": "wait=5"})


@contextlib.contextmanager
def customer(client):
    """Places one order after the other, and repeats no request. Yields their ids, and a function that waits for more."""
    orders = []
    done = threading.Event()

    def place_orders():
        while not done.wait(0.05):
            response = post(client, "/v1/orders", ORDER)
            assert response.is_success, response.text
            orders.append(response.json()["id"])

    def wait_more():
        wanted = len(orders) + 10
        wait_until("more orders are placed", lambda: placing.result() if placing.done() else len(orders) >= wanted)

    with ThreadPoolExecutor() as pool:
        placing = pool.submit(place_orders)
        try:
            yield orders, wait_more
        finally:
            done.set()
        placing.result()


def test_orders_and_webhooks_go_on_through_the_upgrade(lab):
    (lab.folder / "secret").write_text(secrets.token_hex())
    for i in HOSTS:
        start_node(lab, i, PREVIOUS)
    for i in HOSTS:
        old = wait_healthy(i, PREVIOUS)["format"]
    client = start_haproxy(lab)
    with warehouse() as announced:
        client.put("/v1/inventory/mug", json={"on_hand": 100_000}).raise_for_status()
        post(client, "/v1/webhook_endpoints", ENDPOINT).raise_for_status()
        # Each node learns of the endpoint on its own.
        wait_until("the warehouse hears of an order", lambda: post(client, "/v1/orders", ORDER) and announced, pause=1)

        with customer(client) as (orders, wait_more):
            for i in HOSTS:
                wait_more()
                lab.stop_node(i)
                if i == 1:
                    assert start_node(lab, i, BINARY).wait(timeout=120) == 2
                    lab.wait_logged("n1", "http.open")
                start_node(lab, i, BINARY, OPEN)
                wait_healthy(i, BINARY)
            wait_until("the format is new", lambda: all(wait_healthy(i, BINARY)["format"] > old for i in HOSTS))
            wait_more()

        wait_until("the warehouse has heard of each order", lambda: set(orders) <= announced)
        assert {client.get(f"/v1/orders/{order}").json()["status"] for order in orders} == {"confirmed"}
        refused = post(client, "/v1/webhook_endpoints", ENDPOINT | {"url": f"http://{WAREHOUSE}:9000/new"})
        assert (refused.is_client_error, "outbound.allow" in refused.text) == (True, True), refused.text

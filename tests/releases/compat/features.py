"""Uses a sample of the features of formats 3 and later, on the data that each fixture has from format 2 on.

The checks use only stored data that does not expire. A 503 `upgrading` fails at once.
"""

import hashlib
import json
import time
import uuid
from collections.abc import Callable
from typing import Any

from check import call, differences

TIMEOUT_SECONDS = 30
FEATURES: list[Callable[[], None]] = []


def feature(function: Callable[[], None]) -> Callable[[], None]:
    FEATURES.append(function)
    return function


@feature
def stored_token_reads_only_its_collection() -> None:
    token = "the-token-of-the-reader"

    def statuses(path: str) -> list[int]:
        return [call("GET", path, None, {"authorization": f"Bearer {token}"}, node)["status"] for node in range(3)]

    digest = hashlib.sha256(token.encode()).hexdigest()
    send("PUT", "/admin/v1/tokens/reader", {"role": "read", "scopes": ["documents:users"], "sha256": digest})
    wait_for([200] * 3, lambda: statuses("/v1/documents/users/ada"))
    expect([403] * 3, statuses("/v1/inventory/mug"))


@feature
def list_of_actors_has_no_failed_one() -> None:
    expect({"data": [], "has_more": False}, send("GET", "/admin/v1/actors?failed=true"))


@feature
def count_of_an_old_sku_leaves_out_unshipped_units() -> None:
    # Format 2 does not store `unshipped`, so the node adds it up from the old orders.
    expect({"on_hand": 39, "unshipped": 11}, send("PATCH", "/v1/inventory/cup", {"counted": 50}))


@feature
def order_of_101_lines_takes_old_stock() -> None:
    stocks = {sku: send("GET", f"/v1/inventory/{sku}") for sku in ("mug", "cup", "plate")}
    new = [f"Öl {number}/98" for number in range(98)]
    send("POST", "/v1/inventory/import", {"items": [{"sku": sku, "on_hand": 1} for sku in new]})
    lines = [{"sku": sku, "quantity": 1, "unit_price": 100} for sku in [*stocks, *new]]
    expect({"total": usd(10100)}, send("GET", order(lines, payment_method="pm_card_ok")))
    wanted = [{"on_hand": stock["on_hand"] - 1, "reserved": 0} for stock in stocks.values()]
    wait_for(wanted, lambda: [send("GET", f"/v1/inventory/{sku}") for sku in stocks])


@feature
def order_on_terms_is_paid_later() -> None:
    mug = {"sku": "mug", "quantity": 1, "unit_price": 1000}
    service = {"sku": "engraving", "quantity": 1, "unit_price": 500, "stocked": False}
    path = order([mug, service], payment="external", adjustments=[{"type": "tax", "amount": 200, "included": True}])
    expect({"total": usd(1500), "amount_due": usd(1500)}, send("GET", path))
    expect({"amount_due": usd(0)}, send("POST", f"{path}/payments", {"amount": usd(1500), "reference": "transfer 8"}))


@feature
def old_order_gets_another_tracking_number() -> None:
    [old] = send("GET", "/v1/orders?status=partially_fulfilled&customer_id=cus_2&limit=1")["data"]
    path = f"/v1/orders/{old['id']}"
    send("PATCH", f"{path}/fulfillments/{old['fulfillments'][0]['id']}", {"tracking": "1Z-new"})
    expect({"fulfillments": [{"tracking": "1Z-new"}]}, send("GET", path))


@feature
def old_task_starts_its_hook_and_is_retried() -> None:
    send("PUT", "/v1/queues/idle", {"paused": False, "concurrency_per_key": 1})
    [task] = send("POST", "/v1/queues/idle/lease", {"wait": "20s"})["tasks"]
    path = f"/v1/tasks/{task['id']}"
    lease = {"lease_token": task["lease_token"]}
    send("POST", f"{path}/extend", lease | {"hooks": {"failed": ["tell_support"]}})
    expect({"status": "failed"}, send("POST", f"{path}/fail", lease | {"error": "no mailbox", "retry": False}))
    hook = {"payload": {"task": "tell_support", "args": [task["id"]]}}
    wait_for({"data": [hook]}, lambda: send("GET", "/v1/tasks?queue=idle&status=queued&limit=1"))
    expect({"status": "queued"}, send("POST", f"{path}/retry"))


@feature
def workflow_emits_output_and_succeeds() -> None:
    path = "/v1/workflows/greet/ada"
    send("PUT", path, {"input": "Ada", "reuse": True})
    commit("greet", {"op": "emit", "name": "words", "values": ["hello"]}, then={"succeed": "greeted"})
    expect({"status": "succeeded", "result": "greeted"}, send("GET", path))
    expect({"data": [{"value": "hello"}, {"type": "end"}]}, send("GET", f"{path}/output"))


@feature
def actor_replies_and_is_listed() -> None:
    send("POST", "/v1/actors/tally/ada/calls/add", {"args": [2]})
    commit("tally", {"op": "turn", "through": 1, "state": 2, "replies": [{"number": 1, "result": 2}]}, then="park")
    expect({"result": 2}, send("GET", "/v1/actors/tally/ada/replies/1"))
    expect({"data": [{"key": "ada"}]}, send("GET", "/v1/actors/tally"))


@feature
def index_follows_a_json_patch_of_an_old_document() -> None:
    users = "/v1/documents/users"
    send("PUT", "/v1/collections/users", {"indexes": [["mail.work"]]})
    patch = [{"op": "test", "path": "/name", "value": "Ada"}, {"op": "replace", "path": "/mail/work", "value": "lab-1"}]
    send("PATCH", f"{users}/ada", patch, content_type="application/json-patch+json")
    send("PATCH", users, {"documents": [{"id": "grace", "document": {"mail": {"work": "lab-2"}}}]})
    expect({"data": [{"id": "ada"}, {"id": "grace"}]}, send("GET", f"{users}?order=mail.work&prefix=lab"))
    expect({"count": 0}, send("GET", f"{users}?eq.mail.work=b&count=true"))
    expect({"count": 3}, send("GET", f"{users}?count=true"))


@feature
def feed_has_the_change_of_an_old_document() -> None:
    parts = send("PUT", "/admin/v1/feed", {"types": send("GET", "/v1/feed")["publishable"]})["parts"]
    pages = [f"/v1/feed/{part['part']}?types=document&cursor={part['newest']}" for part in parts]

    def changes() -> list[Any]:
        return [change for page in pages for change in send("GET", page)["data"] if change["id"] == "users:list"]

    send("PUT", "/v1/documents/users/list", [2])
    wait_for([{"change": "updated"}], changes)


def order(lines: list[Any], **terms: Any) -> str:
    """Places an order, waits until it is confirmed, and returns its path."""
    placed = send("POST", "/v1/orders", {"customer_id": "cus_1", "currency": "USD", "items": lines} | terms)
    path = f"/v1/orders/{placed['id']}"
    wait_for({"status": "confirmed"}, lambda: send("GET", path))
    return path


def usd(amount: int) -> dict[str, Any]:
    return {"amount": amount, "currency": "USD"}


def commit(kind: str, op: Any, then: Any) -> None:
    """Leases the next workflow or actor of a kind, and commits once."""
    [run] = send("POST", "/v1/runs/lease", {"kind": kind, "wait": "20s"})["runs"]
    body = {name: run[name] for name in ("id", "lease_token", "seen")} | {"number": 1, "ops": [op], "then": then}
    [result] = send("POST", "/v1/runs/commit", {"commits": [body]})["results"]
    assert "code" not in result, result


def send(method: str, path: str, body: Any = None, content_type: str = "application/json", node: int = 0) -> Any:
    """Sends a request that must succeed, and returns the body of its response."""
    headers = {} if method == "GET" else {"content-type": content_type, "idempotency-key": str(uuid.uuid4())}
    answer = call(method, path, body, headers, node)
    assert answer["status"] < 300, f"{method} {path}: {answer}"
    return answer["body"]


def expect(wanted: Any, found: Any) -> None:
    """Fails unless `found` has each field of `wanted`, with its value."""
    assert not any(differences(wanted, found, "")), f"expected {json.dumps(wanted)}, found {json.dumps(found)[:2000]}"


def wait_for(wanted: Any, read: Callable[[], Any]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    found = read()
    while any(differences(wanted, found, "")) and time.monotonic() < deadline:
        time.sleep(0.1)
        found = read()
    expect(wanted, found)

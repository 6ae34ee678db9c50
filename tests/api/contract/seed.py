"""Makes one of everything, in the states that routes ask for: `seed.py URL DIRECTORY`.

Writes the ids to DIRECTORY, in the format of Schemathesis' dictionaries.
"""

import json
import pathlib
import sys
import time
import urllib.error
import urllib.request

URL, DIRECTORY = sys.argv[1], pathlib.Path(sys.argv[2])
CARD = "pm_card_ok"
# There may be 16 endpoints, and some are made later.
EACH = 6
lease_tokens = {}


def send(method, path, body=None, key=None, wait=10):
    headers = {"content-type": "application/json", "prefer": f"wait={wait}"}
    if key:
        headers["idempotency-key"] = key
    # Retry with the same key until the cluster is available, as a client would.
    for attempt in range(10):
        request = urllib.request.Request(URL + path, json.dumps(body or {}).encode(), headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code not in (429, 503, 504) or attempt == 9:
                sys.exit(f"{method} {path}: {error.code} {error.read().decode()}")
            time.sleep(float(error.headers["retry-after"]))


def order(key):
    line = {"sku": "mug-blue", "quantity": 2, "unit_price": 1999}
    body = {"customer_id": "cus_1", "currency": "USD", "payment_method": CARD, "items": [line]}
    return send("POST", "/v1/orders", body, key)["id"]


def fulfilled_order(key):
    made = order(key)
    send("POST", f"/v1/orders/{made}/fulfillments", key=f"{key}-parcel")
    return made


def invoice(key):
    line = {"sku": "repair", "quantity": 1, "unit_price": 1_000_000, "stocked": False}
    body = {"customer_id": "cus_2", "currency": "USD", "payment": "external", "items": [line]}
    return send("POST", "/v1/orders", body, key)["id"]


def paid_invoice(key):
    made = invoice(key)
    send("POST", f"/v1/orders/{made}/payments", {"amount": {"amount": 500, "currency": "USD"}}, f"{key}-payments")
    return made


def owing_invoice(key):
    made = paid_invoice(key)
    send("POST", f"/v1/orders/{made}/refunds", {"amount": {"amount": 500, "currency": "USD"}}, f"{key}-refunds")
    return made


def payment(key):
    body = {"amount": {"amount": 2000, "currency": "USD"}, "payment_method": CARD}
    return send("POST", "/v1/payments", body, key)["id"]


def captured_payment(key):
    made = payment(key)
    send("POST", f"/v1/payments/{made}/capture", key=f"{key}-capture")
    return made


def reservation(key):
    body = {"items": [{"sku": "mug-blue", "quantity": 1}], "ttl": "24h"}
    return send("POST", "/v1/reservations", body, key)["id"]


def endpoint(key):
    body = {"url": "http://127.0.0.1:9/hooks", "enabled_events": ["order.expired"]}
    return send("POST", "/v1/webhook_endpoints", body, key)["id"]


def task(key):
    # A queue of its own, so that no worker of this run takes it.
    return send("POST", "/v1/tasks", {"queue": "seeds", "payload": key}, key)["id"]


def leased_task(key):
    send("POST", "/v1/tasks", {"queue": key, "payload": {"task": key}}, key)
    [leased] = send("POST", f"/v1/queues/{key}/lease", {"worker": "seed", "lease": "1h", "wait": "10s"}, key)["tasks"]
    lease_tokens[leased["id"]] = leased["lease_token"]
    return leased["id"]


def failed_task(key):
    task = leased_task(key)
    failure = {"lease_token": lease_tokens[task], "error": "seed", "retry": False}
    send("POST", f"/v1/tasks/{task}/fail", failure, f"{key}-fail")
    return task


def cancelled_task(key):
    # Unlike a failed task, no other route can make it run again.
    made = task(key)
    send("POST", f"/v1/tasks/{made}/cancel", key=f"{key}-cancel")
    return made


def schedule(key):
    send("PUT", f"/v1/schedules/{key}", {"cron": "0 3 * * *", "task": {"queue": "reports", "payload": "daily"}})
    return key


def document(key):
    send("PUT", f"/v1/documents/users/{key}", {"name": key})
    return key


def erasure(key):
    return send("POST", "/admin/v1/erasures", {"customer_id": key}, key)["id"]


def workflow(key):
    # The delay keeps it from the leases of other seeds.
    send("PUT", f"/v1/workflows/fulfil/{key}", {"delay": "30d"}, wait=0)
    return key


def commit(key, then, ops=()):
    [run] = send("POST", "/v1/runs/lease", {"kind": "fulfil", "wait": "10s"}, key)["runs"]
    commits = [{"id": run["id"], "lease_token": run["lease_token"], "number": 1, "ops": ops, "then": then}]
    send("POST", "/v1/runs/commit", {"commits": commits})
    return key


def left_workflow(then):
    def make(key):
        send("PUT", f"/v1/workflows/fulfil/{key}", wait=0)
        return commit(key, then)

    return make


def actor(then):
    def make(key):
        send("POST", f"/v1/actors/fulfil/{key}/calls/add", key=key, wait=0)
        return commit(key, then, [{"op": "turn", "through": 1, "state": 1, "replies": [{"number": 1, "result": 1}]}])

    return make


def keep(name, ids):
    (DIRECTORY / name).write_text("".join(f'"{one}"\n' for one in ids), encoding="utf-8")


send("PUT", "/v1/collections/users", {"indexes": [["email"]]})
skus = ["mug-blue", "cup"]
for sku in skus:
    send("PUT", f"/v1/inventory/{sku}", {"on_hand": 1_000_000})
keep("skus", skus)
typos = [f"typo-{number}" for number in range(EACH)]
for sku in typos:
    send("PUT", f"/v1/inventory/{sku}", {"on_hand": 1})
keep("skus-to-delete", typos)

send("PUT", "/admin/v1/feed", {"types": ["order", "payment", "stock", "reservation", "document"]})
# Each route that consumes resources gets its own list, so that routes do not take each other's.
for name, make in {
    "orders": order,
    "orders-to-cancel": order,
    "orders-to-fulfil": order,
    "orders-to-return": fulfilled_order,
    "orders-to-pay": invoice,
    "orders-to-resolve": owing_invoice,
    "payments": payment,
    "payments-to-capture": payment,
    "payments-to-refund": captured_payment,
    "payments-to-void": payment,
    "reservations": reservation,
    "reservations-to-commit": reservation,
    "reservations-to-extend": reservation,
    "reservations-to-release": reservation,
    "endpoints": endpoint,
    "endpoints-to-delete": endpoint,
    "tasks": task,
    "tasks-to-cancel": task,
    "tasks-to-complete": leased_task,
    "tasks-to-fail": leased_task,
    "tasks-to-extend": leased_task,
    "tasks-to-release": leased_task,
    "tasks-to-retry": failed_task,
    "tasks-to-delete": cancelled_task,
    "erasures": erasure,
    "workflows": workflow,
    "workflows-to-resume": left_workflow({"block": "seed"}),
    "workflows-to-delete": left_workflow({"succeed": 1}),
    "actors": actor("park"),
    "actors-to-resume": actor({"block": "seed"}),
    "actors-to-delete": actor("park"),
    "schedules": schedule,
    "schedules-to-delete": schedule,
    "documents": document,
    "documents-to-delete": document,
}.items():
    keep(name, [make(f"seed-{name}-{number}") for number in range(EACH)])
# No request disables this endpoint.
keep("endpoints-to-send", [endpoint("seed-endpoints-to-send")])
shipped = [fulfilled_order(f"seed-orders-to-undo-{number}") for number in range(EACH)]
keep("orders-to-undo", shipped)
keep("parcels-to-undo", [f"ful_{one.removeprefix('ord_')}_1" for one in shipped])
paid = [paid_invoice(f"seed-orders-to-unpay-{number}") for number in range(EACH)]
keep("orders-to-unpay", paid)
keep("receipts-to-undo", [f"rcp_{one.removeprefix('ord_')}_1" for one in paid])
(DIRECTORY / "lease-tokens.json").write_text(json.dumps(lease_tokens), encoding="utf-8")

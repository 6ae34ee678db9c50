"""Measures the five questions of docs/operate/sql.md on a copy with many orders.

    cargo build && benches/run mirror_questions [--orders 1000000] [--before OLDER_BINARY]

A node takes two orders, and refunds a part of one. The mirror copies them, and SQL multiplies their rows with other
ids, customers, products and times. So a debug build is enough. With --before, that binary creates the copy. The script
then also measures the questions before the upgrade, and the upgrade itself. It needs Debian's `postgresql`."""

import argparse
import json
import re
import statistics
import time
import urllib.request
import uuid
from typing import Any

from harness.nodes import Nodes, ready_nodes
from harness.postgres import program
from harness.processes import output
from harness.waiting import retry_until
from scenarios.mirror import TYPES, Bench
from support import ROOT

MANUAL = ROOT / "docs/operate/sql.md"
DAYS, PRODUCTS, ORDERS_PER_CUSTOMER, ORDERS_PER_REFUND = 730, 500, 5, 50

# Each copy has the text of a real row, with another id, customer, product and time. The oldest order comes first.
MULTIPLY = """
INSERT INTO quorate."{table}" (id, part, version, updated_at, data)
SELECT left(real.id, 4) || copy.id, real.part, real.version, copy.at,
       replace(replace(replace(real.text, substr(real.id, 5), copy.id), 'the-customer', copy.customer),
               'the-product', copy.product)::jsonb
           || jsonb_build_object('created_at', to_char(copy.at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))
FROM (SELECT left(md5(n::text), 26) AS id,
             now() - interval '{days} days' * (1 - n::float / {orders}) AS at,
             'cus_' || abs(hashint4(n)::bigint) % {customers} AS customer,
             'sku-' || n % {products} AS product,
             n % {orders_per_refund} = 0 AS is_refunded
      FROM generate_series(1, {orders}) AS n OFFSET 0) AS copy
JOIN (SELECT id, part, version, data::text AS text, data->'refunds' <> '[]' AS is_refunded
      FROM quorate."{table}" OFFSET 0) AS real USING (is_refunded)"""


def post(nodes: Nodes, path: str, body: dict[str, Any]) -> Any:
    headers = {"content-type": "application/json", "idempotency-key": uuid.uuid4().hex, "prefer": "wait=30"}
    request = urllib.request.Request(nodes.url(0) + path, json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def place_real_orders(nodes: Nodes) -> None:
    assert nodes.call(0, "PUT", "/admin/v1/feed", {"types": TYPES})[0] == 200
    for number, sku in enumerate(["the-product", *(f"sku-{number}" for number in range(PRODUCTS))]):
        assert nodes.call(0, "PUT", f"/v1/inventory/{sku}", {"on_hand": 2 + number})[0] == 200
    order = {
        "customer_id": "the-customer",
        "email": "ada@example.org",
        "shipping_address": {"name": "Ada", "line1": "1 Road", "city": "Bonn", "postal_code": "53111", "country": "DE"},
        "currency": "EUR",
        "payment_method": "pm_card_ok",
        "items": [{"sku": "the-product", "quantity": 1, "unit_price": 1999}],
    }
    post(nodes, "/v1/orders", order)
    path = "/v1/orders/" + post(nodes, "/v1/orders", order)["id"]
    post(nodes, f"{path}/refunds", {"amount": {"amount": 500, "currency": "EUR"}, "reason": "scratched"})
    retry_until("the refund has succeeded", lambda: nodes.call(0, "GET", path)[1]["refunded"]["amount"] == 500)


def multiply(bench: Bench, orders: int) -> None:
    sizes = {"orders": orders, "customers": orders // ORDERS_PER_CUSTOMER, "orders_per_refund": ORDERS_PER_REFUND}
    for table in ("order", "payment"):
        bench.sql(MULTIPLY.format(table=table, days=DAYS, products=PRODUCTS, **sizes))
    # Autovacuum would do this within minutes.
    bench.sql("VACUUM (ANALYZE)")


def ask(bench: Bench, rounds: int) -> None:
    """Prints the median time of each question, as psql measures it."""
    size = bench.sql("SELECT pg_size_pretty(pg_database_size(current_database()))")
    print(f"{int(bench.sql('SELECT count(*) FROM quorate.orders')):,} orders in a database of {size}")
    section = MANUAL.read_text().split("## Five questions")[1].split("\n## ")[0]
    for number, question in enumerate(re.findall(r"```sql\n(.*?)```", section, re.DOTALL), 1):
        said = output(program("psql"), "-XAt", bench.to, "-c", r"\timing on", *["-c", question] * rounds)
        times = [float(found) for found in re.findall(r"^Time: ([\d.]+) ms", said, re.MULTILINE)]
        rows = (len(said.splitlines()) - 1) // rounds - 1
        assert rows > 0, said
        print(f"question {number}: {statistics.median(times):,.0f} ms, {rows} rows", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3, help="of each question")
    parser.add_argument("--binary", default="target/debug/quorate")
    parser.add_argument("--before", help="the binary of an older release, whose mirror creates the copy")
    parser.add_argument("--folder", help="for the data; the user `postgres` must be able to enter it")
    args = parser.parse_args()
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder, 1) as nodes:
        place_real_orders(nodes)
        bench = Bench(nodes)
        output(args.before or args.binary, *bench.mirror[1:], "--once")
        multiply(bench, args.orders)
        if args.before:
            ask(bench, args.rounds)
            began = time.monotonic()
            output(*bench.mirror, "--once")
            print(f"the upgrade took {time.monotonic() - began:.0f} s")
        ask(bench, args.rounds)


if __name__ == "__main__":
    main()

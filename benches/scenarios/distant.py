"""Compares the time of one order with and without a distant replica, at both values of `node.owner_priority`.

    cargo build --release && benches/run distant [--delay-ms 20]

Three clusters run at once, and take turns. Each has two near nodes, which get the orders."""

import argparse
import contextlib
import shutil
import statistics
import time

from harness.nodes import Nodes
from harness.waiting import retry_until

SKUS = 24


def start(nodes: Nodes, priority: int, delay_ms: int) -> None:
    for i in range(nodes.count):
        nodes.settings = ["--allow-faults", "--set", f"node.owner_priority={priority if i == 2 else 1}"]
        nodes.start_node(i)
    for i in range(nodes.count):
        nodes.ready(i)
    if nodes.count > 2:
        delay = {"fault": "delay", "delay_ms": delay_ms, "duration_ms": 600_000}
        assert nodes.call(2, "POST", "/admin/v1/faults", delay)[0] == 201
    owners = {1, 2, 3} if priority and nodes.count > 2 else {1, 2}
    retry_until("the shards have their owners", lambda: {shard["owner"] for shard in nodes.shards(0)} == owners)
    for sku in range(SKUS):
        assert nodes.call(0, "PUT", f"/v1/inventory/s{sku}", {"on_hand": 1_000_000})[0] == 200


def order_seconds(nodes: Nodes, number: int) -> float:
    items = [{"sku": f"s{number % SKUS}", "quantity": 1, "unit_price": 500}]
    body = {"customer_id": "ada", "currency": "EUR", "payment_method": "pm_card_ok", "items": items}
    headers = {"idempotency-key": f"order-{number}", "prefer": "wait=30"}
    began = time.monotonic()
    _, order = nodes.call(number % 2, "POST", "/v1/orders", body, timeout=40, headers=headers)
    assert order["status"] == "confirmed", order
    return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--delay-ms", type=int, default=20, help="each way")
    parser.add_argument("--orders", type=int, default=200)
    args = parser.parse_args()
    clusters = {}
    with contextlib.ExitStack() as stack:
        for name, count, priority in [("no distant replica", 2, 1), ("priority 0", 3, 0), ("priority 1", 3, 1)]:
            nodes = clusters[name] = Nodes(args.binary, count=count)
            stack.callback(shutil.rmtree, nodes.folder)
            start(stack.enter_context(nodes), priority, args.delay_ms)
        rounds = [[order_seconds(nodes, number) for nodes in clusters.values()] for number in range(args.orders)]
    means = [statistics.mean(times) for times in zip(*rounds, strict=True)]
    for name, mean in zip(clusters, means, strict=True):
        print(f"{name:<20}{mean * 1000:7.1f} ms on average, {mean / means[0]:.2f} times the first")


if __name__ == "__main__":
    main()

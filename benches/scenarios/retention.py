"""Places orders at a fixed rate with retention on, and checks that the disk use of each node levels off.

    cargo build && benches/run retention [--minutes 9] [--binary target/debug/quorate]

It fails if a node's peak in the last third of the run is more than 1.2 times its peak in the second third. Steady growth
gives 1.5, which `--without-retention` shows."""
import argparse
import http.client
import json
import os
import secrets
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.nodes import Nodes, ready_nodes

GROWTH_MAX = 1.2
# Kept replies go within two minutes after their time, so a third of the run must be longer than that.
MINUTES_MIN = 9
SETTINGS = ["shard.idempotency_retention=10s", "storage.purge_after=30s", "storage.segment_bytes=1MiB",
            "storage.reserve_bytes=0"]
RETENTION = ["shop.retention.redact_after=10s", "shop.retention.delete_after=20s",
             "shop.retention.unshipped=true", "shop.retention.stock_snapshot_every=500"]

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--minutes", type=int, default=MINUTES_MIN)
parser.add_argument("--rate", type=int, default=20, help="orders per second")
parser.add_argument("--binary", default="target/debug/quorate")
parser.add_argument("--without-retention", action="store_true", help="keep all orders; the check must then fail")
args = parser.parse_args()
if args.minutes < MINUTES_MIN:
    parser.error(f"--minutes must be at least {MINUTES_MIN}")


def place(port: int) -> int:
    """Places an order that cannot be compressed to nothing. Returns the status of the answer."""
    order = {"customer_id": secrets.token_hex(8), "currency": "USD", "payment_method": "pm_card_ok",
             "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}],
             "metadata": {f"note-{number}": secrets.token_hex(100) for number in range(4)}}
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request("POST", "/v1/orders", json.dumps(order),
                           {"content-type": "application/json", "idempotency-key": secrets.token_hex(16)})
        return connection.getresponse().status
    finally:
        connection.close()


def disk_bytes(folder: Path) -> int:
    total = 0
    for at, _, names in os.walk(folder):
        for name in names:
            try:
                total += os.stat(os.path.join(at, name)).st_blocks * 512
            except FileNotFoundError:
                continue
    return total


def run(nodes: Nodes, pool: ThreadPoolExecutor) -> tuple[list[list[int]], int]:
    """Returns the disk use of all nodes in each second, and the number of accepted orders."""
    samples, accepted, began = [], 0, time.monotonic()
    for second in range(1, args.minutes * 60 + 1):
        ports = (nodes.ports[number % nodes.count][1] for number in range(args.rate))
        accepted += sum(status == 201 for status in pool.map(place, ports))
        samples.append([disk_bytes(nodes.folder / f"n{i + 1}") for i in range(nodes.count)])
        if second % 60 == 0:
            peak = max(map(max, samples[-60:])) / 2**20
            print(f"minute {second // 60:3} of {args.minutes}: {accepted:8,} orders, at most {peak:6.1f} MiB per node",
                  flush=True)
        time.sleep(max(0, began + second - time.monotonic()))
    return samples, accepted


with ready_nodes(args.binary, SETTINGS + ([] if args.without_retention else RETENTION)) as nodes, ThreadPoolExecutor(8) as pool:
    status, answer = nodes.call(0, "PUT", "/v1/inventory/mug", {"on_hand": 10**8})
    assert status == 200, answer
    samples, accepted = run(nodes, pool)
if accepted < 0.99 * args.rate * len(samples):
    sys.exit(f"only {accepted} of {args.rate * len(samples)} orders were accepted")
third = len(samples) // 3
growth = max(max(node[2 * third:]) / max(node[third:2 * third]) for node in zip(*samples))
print(f"the peak of the last third is {growth:.2f} times that of the second third")
if growth > GROWTH_MAX:
    sys.exit("the disk use does not level off")

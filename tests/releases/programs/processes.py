"""Starts a node with one order on loopback."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
from harness.nodes import Nodes

# Nodes need not wait for a load balancer, and no setting of the caller reaches them.
ENVIRONMENT = {
    **{name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")},
    "QUORATE__HTTP__DRAIN_DELAY": "0s",
}


@contextlib.contextmanager
def running(binary: Path, folder: Path) -> Iterator[httpx.Client]:
    """Starts one node, and confirms an order on it, so that it has metrics."""
    with (
        Nodes(binary, folder=folder, count=1, environment=ENVIRONMENT).started() as nodes,
        httpx.Client(base_url=nodes.url(0), timeout=30, trust_env=False) as node,
    ):
        first_order(node)
        yield node


def first_order(node: httpx.Client) -> Any:
    node.put("/v1/inventory/mug", json={"on_hand": 1}).raise_for_status()
    item = {"sku": "mug", "quantity": 1, "unit_price": 1999}
    order = {"customer_id": "ada", "currency": "USD", "payment_method": "pm_card_ok", "items": [item]}
    placed = node.post("/v1/orders", json=order, headers={"idempotency-key": "1", "prefer": "wait=20"})
    return placed.raise_for_status().json()


def answers(process: subprocess.Popen[bytes], client: httpx.Client, path: str) -> bool:
    assert process.poll() is None, f"{process.args!r} has ended"
    with contextlib.suppress(httpx.TransportError):
        return client.get(path).is_success
    return False

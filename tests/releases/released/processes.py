"""Starts nodes and examples on loopback."""

import contextlib
import os
import random
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx

# Nodes need not wait for a load balancer, and no setting of the caller reaches them.
ENVIRONMENT = {
    **{name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")},
    "QUORATE__HTTP__DRAIN_DELAY": "0s",
}


@contextlib.contextmanager
def running(binary: Path, folder: Path) -> Iterator[httpx.Client]:
    """Starts one node, and confirms an order on it, so that it has metrics."""
    port = free_ports(2)
    links = f"127.0.0.1:{port + 1}"
    options = ["--name=a", f"--http=127.0.0.1:{port}", f"--listen={links}", f"--seeds={links}", f"--data-dir={folder}"]
    with (
        started([binary, "node", *options], ENVIRONMENT) as process,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=30, trust_env=False) as node,
    ):
        wait_until(lambda: answers(process, node, "/readyz"), "the node is ready")
        first_order(node)
        yield node


def first_order(node: httpx.Client) -> Any:
    node.put("/v1/inventory/mug", json={"on_hand": 1}).raise_for_status()
    item = {"sku": "mug", "quantity": 1, "unit_price": 1999}
    order = {"customer_id": "ada", "currency": "USD", "payment_method": "pm_card_ok", "items": [item]}
    placed = node.post("/v1/orders", json=order, headers={"idempotency-key": "1", "prefer": "wait=20"})
    return placed.raise_for_status().json()


@contextlib.contextmanager
def started(command: list[str | Path], environment: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.terminate()


def answers(process: subprocess.Popen[bytes], client: httpx.Client, path: str) -> bool:
    assert process.poll() is None, f"{process.args!r} has ended"
    with contextlib.suppress(httpx.TransportError):
        return client.get(path).is_success
    return False


def wait_until(condition: Callable[[], bool], why: str) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"not within 60 s: {why}"
        time.sleep(0.1)


def free_ports(count: int) -> int:
    """The first of several free ports in a row, for TCP and UDP."""
    for first in random.sample(range(26_000, 26_490, count), 50):
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in range(first, first + count):
                for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                    sockets.enter_context(socket.socket(socket.AF_INET, kind)).bind(("127.0.0.1", port))
            return first
    raise RuntimeError("no free ports")

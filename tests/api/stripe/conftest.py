"""Starts localstripe and nodes for each module. They run in the network that `run` creates."""

import os
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.nodes import Nodes
from harness.processes import Servers

from clients import API_KEY, BINARY, STRIPE, WEBHOOK_SECRET, Shop, stripe, wait

SETTINGS = {
    "QUORATE__GATEWAY__KIND": "stripe",
    "QUORATE__GATEWAY__BASE_URL": STRIPE,
    "QUORATE__GATEWAY__API_KEY": API_KEY,
    "QUORATE__GATEWAY__WEBHOOK_SECRET": WEBHOOK_SECRET,
    "NO_PROXY": "127.0.0.1",
}


@contextmanager
def cluster(directory: Path, count: int) -> Iterator[Shop]:
    """Runs a new cluster of so many nodes."""
    with Nodes(BINARY, folder=directory, count=count, environment=os.environ | SETTINGS).started() as nodes:
        yield Shop(directory, nodes)


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Runs localstripe, which records its requests in this folder."""
    routes = Path("/proc/net/route").read_text().splitlines()[1:]
    assert not routes, f"localstripe must not listen on {socket.if_nameindex()}: use tests/api/stripe/run"
    directory = tmp_path_factory.mktemp("shop")
    recording = Path(__file__).with_name("recording.py")
    with Servers(directory) as servers:
        servers.start("localstripe", sys.executable, recording, directory / "requests", "--from-scratch", env=SETTINGS)
        wait("localstripe listens", lambda: stripe("GET", "/v1/payment_intents"))
        yield directory


@pytest.fixture(scope="module")
def shop(directory: Path) -> Iterator[Shop]:
    with cluster(directory, 3) as shop:
        stripe("POST", "/_config/webhooks/shop", url=f"{shop.nodes.url(0)}/v1/gateway/stripe", secret=WEBHOOK_SECRET)
        yield shop

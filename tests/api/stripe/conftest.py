"""Starts localstripe and nodes for each module. They use fixed ports, in the network that `run` creates."""

import os
import re
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import requests
from harness.processes import started

from clients import API_KEY, BINARY, NODES, STRIPE, WEBHOOK_SECRET, Shop, stripe, wait

SETTINGS = {
    "QUORATE__GATEWAY__KIND": "stripe",
    "QUORATE__GATEWAY__BASE_URL": STRIPE,
    "QUORATE__GATEWAY__API_KEY": API_KEY,
    "QUORATE__GATEWAY__WEBHOOK_SECRET": WEBHOOK_SECRET,
    "NO_PROXY": "127.0.0.1",
}


@contextmanager
def running(command: list[str], output: Path) -> Iterator[None]:
    with output.open("w") as file, started(command, os.environ | SETTINGS, stdout=file, stderr=file):
        yield


@contextmanager
def cluster(directory: Path, name: str, nodes: list[str]) -> Iterator[Shop]:
    """Runs these nodes, with their data in the folder `name`."""
    log = directory / f"{name}.log"
    with running([BINARY, "dev", "--nodes", str(len(nodes)), "--data-dir", str(directory / name)], log):
        wait("the nodes are ready", lambda: all(requests.get(f"{node}/readyz", timeout=5).ok for node in nodes))

        def pids() -> list[int]:
            found = re.findall(r"pid (\d+)", log.read_text(), re.IGNORECASE)
            return [int(pid) for pid in found] if len(found) == len(nodes) else []

        yield Shop(directory, wait("the nodes' processes are named", pids), nodes)


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Runs localstripe, which records its requests in this folder."""
    routes = Path("/proc/net/route").read_text().splitlines()[1:]
    assert not routes, f"localstripe must not listen on {socket.if_nameindex()}: use tests/api/stripe/run"
    directory = tmp_path_factory.mktemp("shop")
    recording = [sys.executable, str(Path(__file__).with_name("recording.py")), str(directory / "requests")]
    with running([*recording, "--from-scratch"], directory / "localstripe.log"):
        wait("localstripe listens", lambda: stripe("GET", "/v1/payment_intents"))
        yield directory


@pytest.fixture(scope="module")
def shop(directory: Path) -> Iterator[Shop]:
    stripe("POST", "/_config/webhooks/shop", url=f"{NODES[0]}/v1/gateway/stripe", secret=WEBHOOK_SECRET)
    with cluster(directory, "data", NODES) as shop:
        yield shop

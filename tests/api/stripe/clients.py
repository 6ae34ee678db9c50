"""Clients of the nodes and of localstripe."""

import json
import os
import subprocess
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests
from harness.nodes import Nodes
from harness.waiting import wait_until

Json = dict[str, Any]

BINARY = os.environ["QUORATE_BIN"]
STRIPE = "http://127.0.0.1:8420"
API_KEY = "sk_test_12345"
WEBHOOK_SECRET = "whsec_12345"
PATIENCE_S = 120


def wait(reason: str, look: Callable[[], Any]) -> Any:
    """Polls until `look` returns something true."""
    return wait_until(reason, look, PATIENCE_S, pause=0.05, ignored=(requests.ConnectionError, requests.Timeout))


def stripe(method: str, path: str, **body: Any) -> Json:
    headers = {"Authorization": f"Bearer {API_KEY}"}
    response = requests.request(method, STRIPE + path, json=body or None, headers=headers, timeout=30)
    assert response.ok, response.text
    return dict(response.json()) if response.content else {}


def card(number: str) -> str:
    details = {"number": number, "exp_month": 12, "exp_year": 2040, "cvc": "123"}
    return str(stripe("POST", "/v1/payment_methods", type="card", card=details)["id"])


def refunded_at_stripe(intent: str) -> list[int]:
    """The refunds that the shop has made. localstripe also lists the rest of a partial capture as a refund."""
    refunds = stripe("GET", f"/v1/refunds?payment_intent={intent}&limit=100")["data"]
    return sorted(refund["amount"] for refund in refunds if refund["payment_intent"])


@dataclass
class Shop:
    """A cluster. A request is repeated under its key, on the next node, until one answers it."""

    directory: Path
    nodes: Nodes

    def send(self, method: str, path: str, body: Json | str | None = None, key: str | None = None) -> Json:
        kind = "text/csv" if isinstance(body, str) else "application/json"
        headers = {"Idempotency-Key": key or str(uuid.uuid4()), "Content-Type": kind} if body is not None else {}
        data = body.encode() if isinstance(body, str) else None if body is None else json.dumps(body).encode()
        first = uuid.uuid4().int
        turns = iter(range(first, first + 1_000_000))

        def once() -> list[requests.Response]:
            url = self.nodes.url(next(turns) % self.nodes.count) + path
            response = requests.request(method, url, data=data, headers=headers, timeout=15)
            return [] if response.status_code in (429, 503, 504) else [response]

        [response] = wait(f"{path} is answered", once)
        assert response.ok, response.text
        return dict(response.json())

    def until(self, path: str, done: Callable[[Json], bool]) -> Json:
        seen: Json = {}

        def look() -> bool:
            seen.clear()
            seen.update(self.send("GET", path))
            return done(seen)

        try:
            wait(f"{path} has changed", look)
        except (AssertionError, TimeoutError) as error:
            raise AssertionError(f"{path} is {seen}") from error
        return seen

    def reaches(self, path: str, status: str) -> Json:
        return self.until(path, lambda body: body["status"] == status)

    def pay(self, method: str, amount: int, **more: Any) -> str:
        body = {"amount": {"amount": amount, "currency": "EUR"}, "payment_method": method, **more}
        return f"/v1/payments/{self.send('POST', '/v1/payments', body)['id']}"

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of `quorate` against the first node."""
        command = [BINARY, *arguments, "--url", self.nodes.url(0)]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)

    def requests_to_stripe(self) -> list[Json]:
        return [json.loads(line) for line in (self.directory / "requests").read_text().splitlines()]

    def logs(self) -> str:
        return "".join(map(self.nodes.log, range(self.nodes.count)))

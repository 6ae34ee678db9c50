"""A write that may have taken effect is never reported as refused, by the client, a command or HAProxy.

It needs `haproxy`. A real node takes the writes. A relay before it loses answers and refuses requests in a given
order.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.server
import json
import re
import subprocess
import threading
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from harness.nodes import Nodes
from harness.ports import free_ports

from conftest import BINARY, one_node
from quorate_client import (
    ConflictError,
    NodesUnreachableError,
    OutcomeUnknownError,
    Quorate,
    UnavailableError,
)
from quorate_client.tasks.unanswered import Unanswered
from quorate_client.transport import direct
from quorate_client.transport.batches import ITEMS_MAX
from test_haproxy import SHIPPED, haproxy

PASS, LOSE, LOSE_AND_STOP = "pass", "lose", "lose and stop"
LATE, BROKEN, FAILED = (504, "outcome-unknown"), (502, None), (500, "internal")
"""The node gets the request, but the client gets this status and code."""
NO_QUORUM, OVERLOADED, DISK_FULL = (503, "no-quorum"), (429, "overloaded"), (507, "disk-full")
REFUSALS = [NO_QUORUM, OVERLOADED, DISK_FULL, (401, "unauthorized"), (403, "forbidden"), (408, "request-timeout")]
OF_THE_PRESENT = [(409, "stopped"), (409, "frozen"), (404, "route-not-found"), (500, "entity-failed")]

Step = str | tuple[int, str | None]


class Relay(http.server.ThreadingHTTPServer):
    """Treats each request to `/v1/` as the next of `steps` says. The last step stays."""

    def __init__(self, behind: Nodes, client: httpx.Client) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.behind = behind
        self.client = client
        self.address = f"127.0.0.1:{self.server_port}"
        self.steps: list[Step] = [PASS]
        self.is_at_last_step = False
        self.was_replayed = False

    def play(self, *steps: Step) -> None:
        self.steps = list(steps)

    def next_step(self) -> Step:
        self.is_at_last_step = len(self.steps) == 1
        return self.steps[0] if self.is_at_last_step else self.steps.pop(0)


class Handler(http.server.BaseHTTPRequestHandler):
    server: Relay

    def relay(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        step = self.server.next_step() if self.path.startswith("/v1/") else PASS
        if step in (PASS, LOSE, LOSE_AND_STOP, LATE, BROKEN, FAILED):
            headers = {name: self.headers[name] for name in ("content-type", "idempotency-key", "if-match")}
            headers = {name: value for name, value in headers.items() if value}
            url = self.server.behind.url(0) + self.path
            answer = self.server.client.request(self.command, url, content=body, headers=headers)
        if step == PASS:
            self.server.was_replayed = "idempotent-replayed" in answer.headers
            self.answer(answer.status_code, answer.content, answer.headers.get("etag", ""))
        elif step == LOSE_AND_STOP:
            self.server.shutdown()
            self.server.socket.close()
        elif isinstance(step, tuple):
            self.answer(step[0], json.dumps({"code": step[1]}).encode() if step[1] else b"<html>")

    do_GET = do_POST = do_PUT = do_PATCH = relay  # noqa: N815

    def answer(self, status: int, content: bytes, etag: str = "") -> None:
        # A health check hangs up after the status.
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("content-length", str(len(content)))
            self.send_header("etag", etag)
            # The client gives up at the last step, because this pause is longer than its timeout.
            self.send_header("retry-after", "86400" if self.server.is_at_last_step else "0")
            self.end_headers()
            self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture(scope="module")
def behind(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    with one_node(tmp_path_factory.mktemp("node")) as started:
        yield started


@pytest.fixture(scope="module")
def client() -> Iterator[httpx.Client]:
    with httpx.Client(timeout=30) as client:
        yield client


@pytest.fixture
def relay(behind: Nodes, client: httpx.Client) -> Iterator[Relay]:
    with Relay(behind, client) as relay:
        threading.Thread(target=relay.serve_forever, args=(0.01,)).start()
        yield relay
        relay.shutdown()


@pytest.fixture
def real(behind: Nodes) -> Iterator[Any]:
    """The blocking calls, straight to the node."""
    app = Quorate(behind.urls)
    yield app.sync
    app.sync.close()


@pytest.fixture
def name() -> str:
    return f"n{uuid.uuid4().hex}"


@pytest.fixture(params=["direct", "direct-async", "httpx", "httpx-async"])
def adjust(request: pytest.FixtureRequest, real: Any, name: str) -> Callable[..., Any]:
    """Adds a unit to a new SKU, through the given addresses. An address with a user name goes through httpx."""
    real.inventory.put(name, on_hand=0)

    def adjust(*addresses: str, timeout: float = 30.0) -> Any:
        scheme = "http://@" if "httpx" in request.param else "http://"
        app = Quorate([scheme + address for address in addresses], timeout=timeout)
        assert (direct.origin_of(app.nodes[0]) is None) == ("httpx" in request.param)
        for nodes in (app.caller.nodes, app.sync.caller.nodes):
            while not nodes.current.endswith(addresses[0]):
                nodes.pass_over(nodes.current)

        async def call() -> Any:
            try:
                return await app.inventory.adjust(name, delta=1, reason="found")
            finally:
                await app.close()

        with contextlib.closing(app.sync):
            is_async = "async" in request.param
            return asyncio.run(call()) if is_async else app.sync.inventory.adjust(name, delta=1, reason="found")

    return adjust


def assert_key_repeats_it(real: Any, name: str, key: str | None) -> None:
    assert real.inventory.get(name)["on_hand"] == 1
    real.inventory.adjust(name, delta=1, reason="found", idempotency_key=key)
    assert real.inventory.get(name)["on_hand"] == 1


@pytest.mark.parametrize(
    "steps",
    [
        *([LATE, refusal] for refusal in [*REFUSALS, (409, "stopped"), (404, None), (500, "entity-failed")]),
        [LOSE, NO_QUORUM],
        [BROKEN, OVERLOADED],
        [NO_QUORUM, LOSE, NO_QUORUM, OVERLOADED],
        [BROKEN],
        [FAILED],
    ],
    ids=str,
)
def test_refusal_after_an_unknown_outcome_is_unknown(relay, adjust, real, name, steps):
    relay.play(*steps)
    with pytest.raises(OutcomeUnknownError) as raised:
        adjust(relay.address)
    assert (raised.value.__cause__.status, relay.steps) == (steps[-1][0], steps[-1:])
    assert_key_repeats_it(real, name, raised.value.idempotency_key)


@pytest.mark.alone
def test_refused_connection_after_a_lost_answer_has_the_key(relay, adjust, real, name):
    relay.play(LOSE_AND_STOP)
    with pytest.raises(NodesUnreachableError) as raised:
        adjust(relay.address, timeout=0.5)
    assert_key_repeats_it(real, name, raised.value.idempotency_key)


@pytest.mark.alone
def test_refused_connection_after_a_504_is_unknown(relay, adjust, real, name):
    relay.play(LATE, LOSE_AND_STOP)
    with pytest.raises(OutcomeUnknownError) as raised:
        adjust(relay.address, timeout=2.0)
    assert isinstance(raised.value.__cause__, NodesUnreachableError)
    assert_key_repeats_it(real, name, raised.value.idempotency_key)


@pytest.mark.parametrize("refusal", [NO_QUORUM, OVERLOADED, DISK_FULL], ids=str)
def test_refused_connection_and_refusal_are_unavailable(relay, adjust, real, name, refusal):
    relay.play(refusal)
    with pytest.raises(UnavailableError, match=refusal[1]):
        adjust(f"127.0.0.1:{free_ports(1)}", relay.address)
    assert real.inventory.get(name)["on_hand"] == 0


@pytest.fixture
def app(relay: Relay) -> Iterator[Quorate]:
    app = Quorate(f"http://{relay.address}")
    yield app
    app.sync.close()


def test_answer_of_a_node_ends_the_doubt(relay, app, name):
    relay.play(LOSE, NO_QUORUM, PASS)
    version = app.sync.documents.put("carts", name, {"mugs": 1}, if_version=0)
    assert app.sync.documents.get_with_version("carts", name) == ({"mugs": 1}, version)
    relay.play(LOSE, NO_QUORUM, PASS)
    with pytest.raises(ConflictError):
        app.sync.documents.json_patch("carts", name, [{"op": "test", "path": "/mugs", "value": 2}])


def test_read_has_no_outcome(relay, app):
    relay.play(LATE, NO_QUORUM)
    with pytest.raises(UnavailableError):
        app.sync.documents.get("carts", "any")


def test_key_repeats_a_patch_once(relay, app, real, name):
    real.documents.put("carts", name, [])
    append = [{"op": "add", "path": "/-", "value": "mug"}]
    relay.play(LOSE, NO_QUORUM)
    with pytest.raises(OutcomeUnknownError) as raised:
        app.sync.documents.json_patch("carts", name, append)
    assert real.documents.json_patch("carts", name, append, idempotency_key=raised.value.idempotency_key) == ["mug"]


@pytest.mark.parametrize("last", [NO_QUORUM, (401, "unauthorized")], ids=str)
def test_key_of_enqueue_all_sends_only_the_rest(relay, app, real, name, last):
    task = app.task(name="mail", queue=name)(lambda number: None)
    calls = [task.s(number) for number in range(ITEMS_MAX + 1)]
    relay.play(PASS, last)
    with pytest.raises(OutcomeUnknownError) as raised:
        app.sync.enqueue_all(calls)
    real.enqueue_all(calls, idempotency_key=raised.value.idempotency_key)
    assert real.queues.get(name)["counts"]["queued"] == len(calls)


@pytest.mark.parametrize("steps", [[LOSE, NO_QUORUM], [OVERLOADED]], ids=str)
async def test_keys_repeat_tasks_that_shared_a_request_once(relay, app, behind, name, steps):
    task = app.task(name="mail", queue=name)(lambda number: None)
    task.on_failure(lambda: None)
    relay.play(*steps)
    errors = await asyncio.gather(*(task.delay(number) for number in range(3)), return_exceptions=True)
    assert [type(error) for error in errors] == [OutcomeUnknownError] * 3
    again = [task.with_options(idempotency_key=error.idempotency_key) for error in errors]

    relay.play((401, "unauthorized"))
    with pytest.raises(OutcomeUnknownError) as raised:
        await again[0].delay(0)
    assert raised.value.idempotency_key == errors[0].idempotency_key
    relay.play(PASS)
    with pytest.raises(ValueError, match="other arguments"):
        await again[0].delay(1)
    for number in (2, 0, 1, 2):
        sent = await again[number].delay(number)
        assert (await app.tasks.get(sent.id))["payload"]["args"] == [number]
    assert (await app.queues.get(name))["counts"]["queued"] == 3


def test_key_of_a_forgotten_shared_request_is_refused():
    task = b'{"payload":{}}'
    kept = Unanswered(bytes_max=3 * len(task))
    old, new = kept.keep("old", [task] * 2), kept.keep("new", [task] * 2)
    assert kept.find(new[1], task) == ("new", [task] * 2, 1)
    with pytest.raises(ValueError, match="stays unknown"):
        kept.find(old[0], task)


def run_command(relay: Relay, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [BINARY, *arguments, "--url", f"http://{relay.address}"]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize("first", [LOSE, LATE, BROKEN], ids=str)
def test_command_names_the_key_that_repeats_it_once(relay, app, name, first):
    relay.play(PASS)
    app.send_task("mail", queue=name)
    relay.play(NO_QUORUM)
    assert "may have been made" not in run_command(relay, "queues", "purge", name).stderr
    relay.play(first)
    unknown = run_command(relay, "queues", "purge", name)
    (flag,) = re.findall(r"may have been made: repeat the command with (--idempotency-key=\S+)", unknown.stderr)
    assert unknown.returncode == 3

    relay.play(OVERLOADED)
    refused = run_command(relay, "queues", "purge", name, flag)
    assert (refused.returncode, flag in refused.stderr) == (3, True), refused.stderr
    relay.play(PASS)
    repeated = run_command(relay, "queues", "purge", name, flag)
    assert repeated.returncode == 0, repeated.stderr
    assert relay.was_replayed


def test_import_does_not_call_a_document_left_out_that_may_be_stored(relay, real, name, tmp_path):
    (tmp_path / "carts.jsonl").write_text('{"_id": "a", "mugs": 1}\n')
    relay.play(PASS, LOSE, (409, "stopped"))
    ended = run_command(relay, "documents", "import", name, str(tmp_path / "carts.jsonl"))
    assert (ended.returncode, "may have been made" in ended.stderr) == (3, True), ended.stderr
    assert real.documents.get(name, "a") == {"mugs": 1}


def test_refused_batch_may_be_partly_done(relay, app):
    relay.play(NO_QUORUM)
    with pytest.raises(OutcomeUnknownError):
        app.sync.documents.put_many("carts", {"a": 1, "b": 2})
    with pytest.raises(OutcomeUnknownError):
        app.sync.inventory.import_table(b"sku,on_hand\nmug,1\n")
    with pytest.raises(UnavailableError):
        app.sync.inventory.import_table(b"sku,on_hand\nmug,1\n", dry_run=True)


def test_keys_repeat_a_start_a_signal_and_a_question_once(relay, app, name):
    @app.workflow(name=name)
    async def flow(ctx) -> None:
        pass

    def key_after(call: Callable[[], object], *steps: Step) -> str | None:
        relay.play(*steps)
        with pytest.raises(OutcomeUnknownError) as raised:
            call()
        relay.play(PASS)
        return raised.value.idempotency_key

    run = flow.handle(key_after(flow.start, LOSE, NO_QUORUM))
    signal = key_after(lambda: run.signal("picked"), LOSE, NO_QUORUM)
    # The question is stored, and only the wait for its reply is refused.
    question = key_after(lambda: run.ask("ready"), PASS, NO_QUORUM)
    before = run.info()
    flow.start(key=run.key)
    run.signal("picked", idempotency_key=signal)
    with pytest.raises(TimeoutError):
        run.ask("ready", timeout=0, idempotency_key=question)
    assert run.info() == before


@pytest.fixture
def balancer(tmp_path: Path, relay: Relay) -> Iterator[str]:
    # The relay is slower than a node, and must not fail a check on a busy machine.
    config = SHIPPED.replace("timeout check 1s", "timeout check 30s").replace("inter 500ms", "inter 30s")
    with haproxy(tmp_path, relay.address, config) as address:
        yield address


def post(client: httpx.Client, address: str, name: str, *, has_key: bool = True) -> httpx.Response:
    url, headers = f"http://{address}/v1/inventory/{name}/adjustments", {"idempotency-key": name} if has_key else {}
    return client.post(url, json={"delta": 1, "reason": "found"}, headers=headers)


@pytest.mark.parametrize(
    "steps",
    [
        *([first, refusal] for first in (LATE, LOSE) for refusal in REFUSALS),
        *([LOSE, refusal] for refusal in OF_THE_PRESENT),
        [NO_QUORUM, LOSE, NO_QUORUM],
        [LOSE_AND_STOP],
    ],
    ids=str,
)
def test_haproxy_answers_504_for_a_refusal_after_an_unknown_outcome(relay, balancer, client, real, name, steps):
    real.inventory.put(name, on_hand=0)
    relay.play(*steps)
    response = post(client, balancer, name)
    assert (response.status_code, response.json()["code"]) == (504, "outcome-unknown")
    assert_key_repeats_it(real, name, name)


def test_haproxy_passes_on_a_verdict_after_an_unknown_outcome(relay, balancer, client, name):
    relay.play(LOSE, (409, "out-of-stock"))
    response = post(client, balancer, name)
    assert (response.status_code, response.json()["code"]) == (409, "out-of-stock")


@pytest.mark.parametrize("refusal", [*REFUSALS, (409, "stopped")], ids=str)
def test_haproxy_passes_on_a_refusal_of_all_attempts(relay, balancer, client, name, refusal):
    relay.play(refusal)
    response = post(client, balancer, name)
    assert (response.status_code, response.json()["code"]) == refusal


@pytest.mark.parametrize("steps", [[NO_QUORUM, NO_QUORUM], [LOSE, NO_QUORUM], [LATE, LOSE], [LATE, NO_QUORUM]], ids=str)
def test_haproxy_hides_two_failures_of_a_read_and_of_a_write_with_a_key(relay, balancer, client, real, name, steps):
    real.inventory.put(name, on_hand=0)
    relay.play(*steps, PASS)
    assert post(client, balancer, name).is_success
    relay.play(*steps, PASS)
    assert client.get(f"http://{balancer}/v1/inventory/{name}").json()["on_hand"] == 1


def test_haproxy_sends_a_write_without_a_key_once(relay, balancer, client, real, name):
    real.inventory.put(name, on_hand=0)
    relay.play(LOSE, PASS)
    assert post(client, balancer, name, has_key=False).status_code == 502
    assert real.inventory.get(name)["on_hand"] == 1


def test_client_keeps_the_doubt_of_haproxy(relay, balancer, real, name):
    real.inventory.put(name, on_hand=0)
    relay.play(LOSE, OVERLOADED)
    app = Quorate(f"http://{balancer}")
    with contextlib.closing(app.sync), pytest.raises(OutcomeUnknownError) as raised:
        app.sync.inventory.adjust(name, delta=1, reason="found")
    assert raised.value.__cause__.status == 429
    assert_key_repeats_it(real, name, raised.value.idempotency_key)

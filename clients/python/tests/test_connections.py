"""The client's connections, against real nodes and against the standard library's server."""

import asyncio
import contextlib
import gc
import http.server
import os
import threading
import uuid
import warnings

import httpx
import pytest

from quorate_client import InvalidRequestError, Quorate
from quorate_client.tasks.result import CONNECTED_MAX
from quorate_client.transport import direct
from quorate_client.transport.wire import read_response, request_bytes


@pytest.fixture(params=["direct", "httpx"])
def either_app(request, cluster):
    """An address with a user name goes through httpx."""
    app = Quorate(cluster.urls[0] if request.param == "direct" else cluster.urls[0].replace("//", "//@"))
    assert (direct.origin_of(app.nodes[0]) is None) == (request.param == "httpx")
    yield app
    app.sync.close()


def test_an_event_loop_for_each_call_leaks_no_socket(either_app):
    async def view():
        await either_app.send_task("mail", queue="nobody")

    asyncio.run(view())
    gc.collect()
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(20):
        asyncio.run(view())
    assert len(os.listdir("/proc/self/fd")) <= before


def test_an_app_that_is_garbage_closes_its_sockets_without_a_warning(cluster):
    gc.collect()
    before = len(os.listdir("/proc/self/fd"))
    gc.disable()
    try:
        app = Quorate(cluster.urls)
        sync = app.sync
        # The socket will be of a younger generation than its app, so the collector would finalize it first.
        gc.collect(0)
        sync.documents.put("garbage", "one", 1)
        del app, sync
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            gc.collect()
    finally:
        gc.enable()
    assert [str(warning.message) for warning in caught] == []
    assert len(os.listdir("/proc/self/fd")) <= before


async def test_waiting_calls_do_not_hold_up_the_next_one(app):
    queue = f"waits-{uuid.uuid4().hex[:8]}"
    done, slow = await app.send_task("done", queue=queue), await app.send_task("slow", queue="nobody")
    waits = [asyncio.ensure_future(app.result(slow.id).get()) for _ in range(3 * CONNECTED_MAX)]
    (leased,) = (await app.caller.write(dict, "POST", f"/v1/queues/{queue}/lease", {"wait": "10s"}))["tasks"]
    assert (await done.status(), await done.ready()) == ("running", False)
    body = {"lease_token": leased["lease_token"], "result": 42}
    await app.caller.write(dict, "POST", f"/v1/tasks/{done.id}/complete", body)
    assert await done.get(timeout=20) == 42
    assert await asyncio.to_thread(lambda: (done.status(), done.ready())) == ("succeeded", True)
    await app.tasks.cancel(slow.id)
    ends = await asyncio.gather(*waits, return_exceptions=True)
    assert {type(end).__name__ for end in ends} == {"TaskCancelledError"}


@pytest.mark.parametrize("key", ["Zoë Müller", "a\r\nb: c", '"quoted', "x" * 1000, "\ud800\0", 7])
def test_any_text_is_a_key(app, key):
    queue = f"keys-{uuid.uuid4().hex[:8]}"
    for option in ("idempotency_key", "unique_key"):
        ids = [app.send_task("mail", queue=queue, **{option: one}).id for one in (key, key, f"{key}!")]
        assert ids[0] == ids[1] != ids[2]


@pytest.mark.parametrize("name", ["..", "?#%2F"])
def test_an_id_keeps_its_special_characters_in_a_path(either_app, name):
    either_app.sync.documents.put("odd", name, name)
    assert either_app.sync.documents.get("odd", name) == name


async def test_a_body_that_is_too_large_gets_its_error(app):
    for documents in (app.documents.put, lambda *args: asyncio.to_thread(app.sync.documents.put, *args)):
        with pytest.raises(InvalidRequestError):
            await documents("large", "one", "x" * 8_000_000)


@contextlib.contextmanager
def closing_server():
    """Answers one request on each connection, and closes it without saying so."""
    closed = threading.Semaphore(0)

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(self.path) + 2))
            self.end_headers()
            self.wfile.write(f'"{self.path}"'.encode())
            self.close_connection = True

    class Server(http.server.HTTPServer):
        def shutdown_request(self, request):
            super().shutdown_request(request)
            closed.release()

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://localhost:{server.server_port}", closed
        finally:
            server.shutdown()


async def test_a_connection_that_the_server_has_closed_costs_no_attempt():
    with closing_server() as (url, closed):
        app = Quorate(f"{url}/behind/proxy", timeout=0.0)
        for _ in range(2):
            path = await app.caller.read(str, "/v1/tasks", {"queue": "a b"})
            # httpx 0.27 writes a space as %20.
            assert path.replace("%20", "+") == "/behind/proxy/v1/tasks?queue=a+b"
            assert closed.acquire(timeout=30)


def test_a_proxy_of_the_environment_is_used(monkeypatch):
    with closing_server() as (url, _):
        monkeypatch.setenv("http_proxy", url)
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.delenv(name, raising=False)
        app = Quorate("http://127.0.0.1:2")
        assert app.sync.tasks.get("1") == "http://127.0.0.1:2/v1/tasks/1"
        app.sync.close()


def read(sent):
    """Reads a response that arrives byte by byte."""
    reading = read_response()
    next(reading)
    try:
        for byte in (*sent, None):
            reading.send(b"" if byte is None else bytes([byte]))
    except StopIteration as end:
        return end.value[0].status_code, end.value[0].content, end.value[1]


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        (b"HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\nab", (201, b"ab", True)),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204\r\n\r\n", (204, b"", True)),
        (b"HTTP/1.1 200 OK\r\nConnection: Close\r\nContent-Length: 0\r\n\r\n", (200, b"", False)),
        (b"HTTP/1.0 502 Bad Gateway\r\n\r\n<html>", (502, b"<html>", False)),
        (
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x=y\r\na\r\nA\r\n0123456789\r\n0\r\nT: 1\r\n\r\n",
            (200, b"a0123456789", True),
        ),
    ],
)
def test_each_way_to_end_a_body_is_read(sent, expected):
    assert read(sent) == expected


@pytest.mark.parametrize("sent", [b"", b"SSH-2.0\r\n\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab"])
def test_an_incomplete_answer_is_an_error(sent):
    with pytest.raises(httpx.RemoteProtocolError):
        read(sent)


def test_a_header_cannot_add_lines_to_a_request():
    with pytest.raises(httpx.LocalProtocolError):
        request_bytes("GET", "/", "host", {"authorization": "Bearer a\r\nx: y"}, None)

"""The client reaches a node with each spelling that the command takes, and past proxies and addresses that fail."""

import asyncio
import contextlib
import email.utils
import http.server
import socket
import threading
import time

import httpx
import pytest

from conftest import wait_until
from quorate_client import ApiError, NodesUnreachableError, OutcomeUnknownError, Quorate, UnavailableError
from quorate_client.transport import http as transport
from quorate_client.values.retry_after import retry_after
from quorate_client.worker import Worker


class Refusing(http.server.BaseHTTPRequestHandler):
    """A proxy that reaches no node."""

    def refuse(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests += 1
        self.send_response(self.server.status)
        self.send_header("retry-after", self.server.retry_after)
        self.send_header("content-length", "0")
        self.end_headers()

    do_CONNECT = do_GET = do_POST = do_PUT = refuse  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def proxy():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as server:
        server.status, server.retry_after, server.requests = 503, "3600", 0
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def behind_proxy(proxy, monkeypatch):
    """The URL of a node to which the proxy of the environment opens no tunnel."""
    monkeypatch.setenv("https_proxy", proxy.url)
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    return f"https://localhost:{proxy.server_port}"


@pytest.fixture(params=["async", "blocking"])
async def put(request):
    """Stores a document, and begins at the first node of the app."""
    apps = set()

    async def put(app):
        apps.add(app)
        app.caller.nodes._current = app.sync.caller.nodes._current = 0
        if request.param == "async":
            return await app.documents.put("reached", "one", {})
        return app.sync.documents.put("reached", "one", {})

    yield put
    for app in apps:
        await app.close()
        app.sync.close()


@pytest.mark.parametrize(
    ("text", "urls"),
    [
        ("node:8080", ["http://node:8080"]),
        ("node", ["http://node"]),
        ("[::1]:8080/", ["http://[::1]:8080"]),
        (" a:1 ,, https://b:2/,\r\n", ["http://a:1", "https://b:2"]),
        ("http://a:1/v1/?x=1#top", ["http://a:1"]),
        ("https://gateway/shop/", ["https://gateway/shop"]),
    ],
)
def test_addresses_have_the_spellings_of_the_command(text, urls, monkeypatch):
    monkeypatch.setenv("QUORATE_URL", text)
    assert Quorate().nodes == Quorate(text.split(",")).nodes == urls


@pytest.mark.parametrize("text", ["", " , ", "ftp://a", "http://", "a:port", "a:99999", "a b", "http://[::1"])
def test_a_text_that_is_no_address_is_refused_at_once(text):
    with pytest.raises(ValueError, match=r"http://127\.0\.0\.1:8080"):
        Quorate(text)


def test_a_token_loses_the_whitespace_around_it_and_no_error_shows_it(monkeypatch):
    monkeypatch.setenv("QUORATE_TOKEN", " secret\r\n")
    assert (Quorate().token, Quorate(token="other\n").token) == ("secret", "other")
    monkeypatch.setenv("QUORATE_TOKEN", "")
    assert Quorate().token is None
    for text in ("secret\nsecret", "Bearer secret", "secreté", "\n"):
        monkeypatch.setenv("QUORATE_TOKEN", text)
        with pytest.raises(ValueError, match=r"^QUORATE_TOKEN: a token consists of [\w ]+ without spaces$"):
            Quorate()


async def test_a_refused_tunnel_leads_to_the_next_node(cluster, proxy, behind_proxy, put):
    assert await put(Quorate([behind_proxy, cluster.urls[0]]))
    assert proxy.requests == 1
    with pytest.raises(NodesUnreachableError, match=f"the proxy refuses to connect to {behind_proxy}: 503"):
        await put(Quorate(behind_proxy, timeout=0))


async def test_a_worker_outlasts_a_proxy_that_refuses_all_nodes(behind_proxy, caplog, monkeypatch):
    monkeypatch.setattr("quorate_client.worker.worker.DECLARATIONS_SECONDS", 0.1)
    app = Quorate(behind_proxy, timeout=0)
    app.task(name="idle")(lambda: None)
    worker = Worker(app)
    running = asyncio.create_task(worker.run())
    await asyncio.to_thread(wait_until, lambda: running.done() or "can be leased" in caplog.text, "a lease has failed")
    assert not running.done()
    worker.stop()
    await running
    await app.close()


@pytest.mark.parametrize("status", [404, 500, 503])
@pytest.mark.parametrize("login", ["", "user:password@"], ids=["direct", "httpx"])
async def test_an_error_of_a_proxy_leads_to_the_next_node_without_its_pause(cluster, proxy, put, login, status):
    proxy.status = status
    assert await put(Quorate([proxy.url.replace("//", f"//{login}"), cluster.urls[0]]))
    assert proxy.requests == 1


@pytest.mark.parametrize(("status", "kind"), [(403, ApiError), (500, OutcomeUnknownError), (503, UnavailableError)])
async def test_the_error_of_a_proxy_is_raised_when_each_node_has_got_it(proxy, put, status, kind):
    proxy.status = status
    with pytest.raises(kind, match=f"http-{status}"):
        await put(Quorate([f"{proxy.url}/a", f"{proxy.url}/b"]))
    assert proxy.requests == 2


@contextlib.contextmanager
def dead_address(kind):
    with socket.socket() as server, contextlib.ExitStack() as waiting:
        server.bind(("127.0.0.1", 0))
        if kind != "refuses":
            server.listen(0 if kind == "drops packets" else 8)
        if kind == "drops packets":
            # The kernel ignores further connections while this one fills the backlog.
            waiting.enter_context(socket.create_connection(server.getsockname()))
        yield server.getsockname()


@pytest.mark.parametrize("kind", ["refuses", "drops packets", "is frozen", "is unavailable"])
async def test_a_dead_first_address_of_a_name_delays_only_one_request(cluster, proxy, put, monkeypatch, kind):
    proxy.retry_after = "0"
    resolve, connect, tried = socket.getaddrinfo, socket.socket.connect, []
    live = "127.0.0.1", httpx.URL(cluster.urls[0]).port

    def getaddrinfo(host, port, *args, **options):
        addresses = [first, live] if host == "localhost" else [(host, port)]
        return [found for address in addresses for found in resolve(*address, *args, **options)]

    def noting(connection, address):
        tried.append(address)
        connect(connection, address)

    with dead_address(kind) as dead:
        first = proxy.server_address if kind == "is unavailable" else dead
        monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
        monkeypatch.setattr(socket.socket, "connect", noting)
        app = Quorate(f"localhost:{live[1]}")
        attempt = transport.Caller._attempt

        def short_at_first(caller, node, method, target, headers, content, timeout, *rest):
            return attempt(caller, node, method, target, headers, content, timeout if tried else 0.2, *rest)

        if kind == "is frozen":
            monkeypatch.setattr(transport.Caller, "_attempt", short_at_first)
        elif kind == "drops packets":
            monkeypatch.setattr(transport, "CONNECT_TIMEOUT", 0.5)
        for _ in range(2):
            assert await put(app)
            await app.close()
            app.sync.close()
    assert tried[:3] == [first, live, live]


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("7", 7),
        ("Sun, 06 Nov 1994 08:49:37 GMT", 7),
        ("Sunday, 06-Nov-94 08:49:37 GMT", 7),
        ("Sun Nov  6 08:49:37 1994", 7),
        ("Sun, 06 Nov 1994 08:00:00 GMT", 0),
        ("Sun, 66 Nov 1994 08:49:37 GMT", 0),
        ("soon", 0),
        ("-1", 0),
    ],
)
def test_retry_after_is_seconds_or_a_date_on_the_clock_of_the_server(text, seconds):
    headers = {"retry-after": text, "date": "Sun, 06 Nov 1994 08:49:30 GMT"}
    assert ApiError.of(httpx.Response(429, headers=headers)).retry_after == seconds


def test_retry_after_counts_from_now_if_the_answer_has_no_date():
    assert 3000 < retry_after({"retry-after": email.utils.formatdate(time.time() + 3600, usegmt=True)}) <= 3600

"""A codec can keep a connection: it stays in one event loop."""

import asyncio
import http.server
import os
import subprocess
import sys
import threading

import pytest

from conftest import HERE
from quorate_client import Quorate
from quorate_client.transport.http import run_blocking
from quorate_client.values import codec_loop
from quorate_client.values.envelopes import each, sealed


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.server.ports.append(self.client_address[1])
        body = self.rfile.read(int(self.headers["content-length"]))
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body))


@pytest.fixture
def ports(monkeypatch):
    """The client's port of each request to the store."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        server.ports = []
        monkeypatch.setenv("STORE_URL", f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.ports
        server.shutdown()


def test_a_process_keeps_its_connection_and_its_fork_opens_another(lab, ports):
    environment = os.environ | {"QUORATE_URL": ",".join(lab.app.nodes)}
    subprocess.run([sys.executable, HERE / "connected.py", lab.queue], env=environment, check=True, timeout=60)
    parent, fork = ports[0], ports[2]
    assert (ports, parent != fork) == ([parent, parent, fork, fork, parent, parent], True)


@pytest.mark.both_children
def test_each_kind_of_task_uses_the_connection_of_its_process(lab, ports):
    worker = lab.worker("--concurrency=1", module="connected")
    lab.app.caller.codec = Loops()
    for name in ("in_loop", "plain", "in_loop", "in_thread", "in_thread", "plain"):
        assert len(lab.app.send_task(name, [f"{lab.queue}-nobody", 1], queue=lab.queue).wait(timeout=60)) == 2
    assert "the codec has failed" not in worker.text()
    assert len(ports) == 22


class Loops:
    """Notes the event loop of each call."""

    def __init__(self):
        self.loops = []

    async def encode(self, value):
        self.loops.append(asyncio.get_running_loop())
        return value

    decode = encode


def encode_blocking(app):
    return run_blocking(each(sealed, app.sync.caller.codec, [1, 2])), run_blocking(sealed(app.sync.caller.codec, 3))


def test_later_loops_use_the_lasting_loop_of_plain_code():
    app = Quorate(codec=Loops())
    encode_blocking(app)
    asyncio.run(sealed(app.caller.codec, 4))
    encode_blocking(app)
    [loop] = set(app.caller.codec.loops)
    assert (loop.is_running(), len(app.caller.codec.loops)) == (True, 7)
    codec_loop.stop()
    assert "quorate-codec" not in [thread.name for thread in threading.enumerate()]
    assert encode_blocking(app)[1]["data"] == 3


async def test_plain_code_uses_the_programs_loop_unless_that_waits_for_it(monkeypatch):
    app = Quorate(codec=Loops())
    await sealed(app.caller.codec, 0)
    monkeypatch.setattr(codec_loop, "BLOCKED_SECONDS", 60.0)
    await asyncio.to_thread(encode_blocking, app)
    assert app.caller.codec.loops == [asyncio.get_running_loop()] * 4

    monkeypatch.setattr(codec_loop, "BLOCKED_SECONDS", 0.01)
    encode_blocking(app)
    thread = threading.Thread(target=encode_blocking, args=(app,))
    thread.start()
    thread.join()
    await sealed(app.caller.codec, 0)
    is_own = [loop is asyncio.get_running_loop() for loop in app.caller.codec.loops[4:]]
    assert is_own == [False] * 6 + [True]

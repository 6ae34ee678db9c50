"""Nodes with HTTPS, and a certificate of the cluster's own authority."""

import asyncio
import os
import ssl

import pytest

from conftest import https_node
from quorate_client import InvalidRequestError, NodesUnreachableError, Quorate


@pytest.fixture
def node(tmp_path):
    """A cluster of one. Yields its URL."""
    with https_node(tmp_path) as nodes:
        yield nodes.url(0)


@pytest.mark.alone
async def test_the_client_trusts_whom_it_is_told_to(node, tmp_path):
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    app = Quorate(node, verify=trust)
    await app.inventory.put("mug", on_hand=3)
    assert app.sync.inventory.get("mug")["on_hand"] == 3
    await app.close()
    app.sync.close()
    stranger = Quorate(node, timeout=0.5)
    with pytest.raises(Exception, match=r"(?i)certificate"):
        await stranger.inventory.get("mug")
    await stranger.close()


def test_file_of_the_variable_is_trusted_or_named_in_the_error(node, tmp_path, monkeypatch):
    certificate, saved = (tmp_path / "ca.crt").read_text(), tmp_path / "saved.crt"
    monkeypatch.setenv("QUORATE_CA_FILE", str(saved))
    saved.write_text(certificate, encoding="utf-8-sig", newline="\r\n")
    app = Quorate(node)
    app.sync.documents.put("notes", "one", 1)
    assert app.sync.documents.get("notes", "one") == 1
    app.sync.close()
    saved.write_text(certificate, encoding="utf-16")
    with pytest.raises(ValueError, match=r"saved\.crt has no certificate in PEM form; save it as UTF-8"):
        Quorate(node).sync.documents.get("notes", "one")


def both_kinds(app):
    """The asynchronous and the blocking form of `documents.put`, both as coroutine functions."""
    return app.documents.put, lambda *args: asyncio.to_thread(app.sync.documents.put, *args)


async def test_many_callers_keep_their_connections(node, tmp_path):
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    app = Quorate(node, verify=trust)

    async def caller(number):
        for _ in range(5):
            task = await app.send_task("mail", queue="nobody", idempotency_key=os.urandom(8).hex())
            await app.caller.read(dict, f"/v1/tasks/{task.id}", wait=0.0 if number % 2 else 1.0)

    await asyncio.gather(*map(caller, range(64)))
    assert 0 < trust.session_stats()["connect_good"] <= 64
    await app.close()


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_bodies_of_many_records_arrive_whole(node, tmp_path, version):
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    trust.maximum_version = version
    app = Quorate(node, verify=trust)
    for put in both_kinds(app):
        text = os.urandom(100_000).hex()
        await put("large", "one", text)
        assert await app.documents.get("large", "one") == app.sync.documents.get("large", "one") == text
        with pytest.raises(InvalidRequestError):
            await put("large", "one", "x" * 8_000_000)
    await app.close()
    app.sync.close()


async def test_certificate_must_have_the_name_and_a_trusted_issuer(node, tmp_path):
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    by_name = node.replace("127.0.0.1", "localhost")
    for url, verify, reason in [(by_name, trust, "Hostname mismatch"), (node, True, "certificate verify")]:
        app = Quorate(url, verify=verify, timeout=0.0)
        for put in both_kinds(app):
            with pytest.raises(NodesUnreachableError, match=reason):
                await put("notes", "one", 1)
    careless = Quorate(by_name, verify=False)
    await careless.documents.put("notes", "one", 1)
    await careless.close()


async def test_server_that_ends_or_delays_the_handshake_is_unreachable():
    async def close_at_once(_, writer):
        writer.close()

    async def stay_silent(reader, writer):
        await reader.read()
        writer.close()

    for serve in (close_at_once, stay_silent):
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            app = Quorate(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}", verify=False, timeout=0.0)
            for put in both_kinds(app):
                with pytest.raises(NodesUnreachableError):
                    await put("notes", "one", 1)

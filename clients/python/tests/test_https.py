"""Nodes with HTTPS, and a certificate of the cluster's own authority."""

import ssl
import subprocess

import httpx
import pytest

from conftest import BINARY, free_ports, wait_until
from quorate_client import Quorate


@pytest.fixture
def node(tmp_path):
    """A cluster of one. Yields its URL."""
    port = free_ports(2)
    for command in (["init"], ["https", "127.0.0.1"]):
        subprocess.run([BINARY, "certs", *command, f"--dir={tmp_path}"], check=True, stdout=subprocess.DEVNULL)
    settings = {
        "node.listen": f"127.0.0.1:{port}",
        "node.seeds": f"127.0.0.1:{port}",
        "node.http": f"127.0.0.1:{port + 1}",
        "node.data_dir": tmp_path / "data",
        "http.drain_delay": "0s",
        "http.tls.certificate_file": tmp_path / "https.crt",
        "http.tls.key_file": tmp_path / "https.key",
    }
    options = [f"--set={key}={value}" for key, value in settings.items()]
    with (tmp_path / "log").open("w") as log:
        process = subprocess.Popen([BINARY, "node", *options], stdout=log, stderr=log)
    url = f"https://127.0.0.1:{port + 1}"
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")

    def is_ready():
        assert process.poll() is None, (tmp_path / "log").read_text()
        try:
            return httpx.get(f"{url}/readyz", verify=trust).is_success
        except httpx.TransportError:
            return False

    try:
        wait_until(is_ready, "the node is ready")
        yield url
    finally:
        process.terminate()
        process.wait(timeout=30)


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

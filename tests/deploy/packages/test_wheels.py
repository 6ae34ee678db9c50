"""Both wheels in a new virtual environment, outside the checkout and without Rust. `run` sets PACKAGES and VERSION."""

import contextlib
import email
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import time
import urllib.request
import zipfile
from pathlib import Path

import pytest
from harness.ports import free_ports
from harness.processes import started

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
VERSION = os.environ["VERSION"]


class User:
    """Runs programs in a user's folder. PATH has only the virtual environment."""

    def __init__(self, folder):
        self.folder = folder
        self.bin = folder / "venv/bin"
        self.environment = {"PATH": str(self.bin), "HOME": str(folder)}

    def output(self, *command):
        return subprocess.check_output(command, cwd=self.folder, env=self.environment, text=True, timeout=120)

    @contextlib.contextmanager
    def running(self, *command):
        with started(command, self.environment, cwd=self.folder) as process:
            yield process
        assert process.returncode == 0, command


def wheel(name):
    (path,) = Path(os.environ["PACKAGES"]).glob(f"{name}-*.whl")
    return path


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as response:
        return response.read()


def is_ready(url):
    try:
        get(f"{url}/readyz")
    except OSError:
        return False
    return True


@pytest.fixture(scope="module")
def user(tmp_path_factory):
    user = User(tmp_path_factory.mktemp("user"))
    assert not user.folder.is_relative_to(ROOT)
    subprocess.run([sys.executable, "-m", "venv", user.bin.parent], check=True)
    install = ["pip", "install", "--quiet", "--only-binary=:all:", wheel("quorate_server"), wheel("quorate_client")]
    # pip keeps its settings, such as the index.
    subprocess.run(install, cwd=user.folder, env={**os.environ, "PATH": str(user.bin)}, check=True)
    return user


@pytest.fixture(scope="module")
def url(user):
    """Starts `quorate dev`, and returns the address of its first node."""
    port = free_ports(6)
    urls = [f"http://127.0.0.1:{port + number}" for number in range(3)]
    with user.running("quorate", "dev", f"--http=127.0.0.1:{port}", f"--cluster-port={port + 3}") as dev:
        # `quorate dev` ends if its nodes are not ready in time.
        while not all(map(is_ready, urls)):
            assert dev.poll() is None, f"see the logs in {user.folder}"
            time.sleep(0.1)
        yield urls[0]


@pytest.mark.parametrize("name", ["quorate_server", "quorate_client"])
def test_a_wheel_has_the_licences_and_the_version_of_the_crates(name):
    info = zipfile.Path(wheel(name), f"{name}-{VERSION}.dist-info/")
    metadata = email.message_from_string((info / "METADATA").read_text())
    assert (metadata["Version"], metadata["License-Expression"]) == (VERSION, "MIT OR Apache-2.0")
    for licence in ["LICENSE-APACHE", "LICENSE-MIT"]:
        assert (info / "licenses" / licence).read_bytes() == (ROOT / licence).read_bytes()


def test_the_server_wheel_is_for_every_python_on_manylinux():
    assert re.search(rf"-py3-none-manylinux_2_\d+_{platform.machine()}\.", wheel("quorate_server").name)


def test_the_command_has_the_version_of_the_crates(user):
    assert user.output("quorate", "--version") == f"quorate {VERSION}\n"


def test_a_program_runs_a_task_and_an_order(user, url):
    shutil.copy(HERE / "user_program.py", user.folder)
    user.environment["QUORATE_URL"] = url
    with user.running("quorate-worker", "user_program:app"):
        results = json.loads(user.output("python", "user_program.py"))
    assert results["sum"] == 5
    assert results["order"]["status"] == "confirmed"
    assert results["order"]["total"] == {"amount": 3998, "currency": "USD"}


def test_the_command_serves_the_api_page_from_its_own_bytes(user, url):
    files = re.findall(r'(?:src|href)="([^"]+)"', get(f"{url}/docs").decode())
    served = {file: get(f"{url}/docs/{file}") for file in files}
    assert all(served.values())
    # The build folder exists on this machine, so an answer alone would not show that the file is embedded.
    is_embedded = served["swagger-ui-bundle.js"] in (user.bin / "quorate").read_bytes()
    assert is_embedded
    assert "/v1/orders" in json.loads(get(f"{url}/openapi.json"))["paths"]


def test_the_command_serves_the_console_with_the_pages_of_the_shop(url):
    page = get(f"{url}/console").decode()
    assert (ROOT / "crates/shop/src/console/orders.js").read_text() in page

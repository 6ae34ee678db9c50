"""`examples/python-chat` in Chromium."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

from harness.ports import free_ports

import browser
from conftest import descendants, wait_until

EXAMPLE = Path(__file__).parents[3] / "examples/python-chat"
DRAFT = "".join(f"Point {number} about quorums deserves a sentence of its own. " for number in range(1, 13))


@contextlib.contextmanager
def running(cluster, log, ready, *command):
    environment = {**os.environ, "QUORATE_URL": ",".join(cluster.urls), "PYTHONDONTWRITEBYTECODE": "1"}
    with log.open("w") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", *command], cwd=EXAMPLE, env=environment, stdout=output, stderr=output
        )
    try:
        wait_until(lambda: ready in log.read_text(), f"{command[0]} has started")
        yield
    finally:
        for pid in (process.pid, *descendants(process.pid)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        process.wait()


def test_the_page_ends_with_the_right_text_although_a_worker_and_a_node_are_killed(own_cluster, tmp_path):
    port = free_ports(1)

    def worker(name):
        return running(own_cluster, tmp_path / name, "serves", "quorate_client.worker.cli", "chat:app", "--lease=5s")

    def approve(name):
        page.evaluate(f"document.querySelector('[name=by]').value = {name!r}; element('approve').requestSubmit()")

    with (
        running(own_cluster, tmp_path / "api.log", "Uvicorn running", "uvicorn", "backend:api", f"--port={port}"),
        browser.opened(f"http://127.0.0.1:{port}/", tmp_path / "profile") as page,
    ):
        wait_until(lambda: page.evaluate("document.readyState === 'complete' && source === null"), "the page is loaded")
        with worker("first.log"):
            page.evaluate("element('ask').requestSubmit()")
            page.wait_for("#text", "Point 2 ")
        own_cluster.end_node(own_cluster.owner(f"run/w:answer:{page.evaluate('location.hash.slice(1)')}"))
        half = page.text("#text")
        assert (DRAFT.startswith(half), len(half) < len(DRAFT)) == (True, True), half

        with worker("second.log"):
            page.wait_for("#status", "waiting for approval")
            assert page.text("#text") == DRAFT
            approve("")
            page.wait_for("#error", "An approval needs a name.")
            approve("Ada")
            page.wait_for("#status", "succeeded")
        assert (page.text("#text"), page.text("#error")) == (f"{DRAFT}Sent 120 words, approved by Ada.", "")

"""Headless Chromium, driven over a pipe with the DevTools protocol."""

import contextlib
import json
import os
import select
import shutil
import subprocess

from conftest import wait_until

# Chromium reads requests from descriptor 3 and writes to 4. It starts as root only without its sandbox.
START = '[ "$(id -u)" = 0 ] && set -- --no-sandbox "$@"; exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1'
FLAGS = ["--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run"]
FLAGS += ["--disable-background-networking", "--disable-component-update", "--disable-sync"]
PATIENCE = 60


class Page:
    def __init__(self, process, url):
        self._process, self._received, self._last_id, self._session = process, b"", 0, {}
        target = self.call("Target.createTarget", url=url)["targetId"]
        self._session = self.call("Target.attachToTarget", targetId=target, flatten=True)

    def evaluate(self, expression):
        """`None` if it throws, as it may while the page loads."""
        return self.call("Runtime.evaluate", expression=expression, returnByValue=True).get("result", {}).get("value")

    def text(self, selector):
        return self.evaluate(f"document.querySelector({selector!r}).textContent") or ""

    def wait_for(self, selector, text):
        try:
            wait_until(lambda: text in self.text(selector), f"{selector} has {text!r}", timeout=PATIENCE)
        except AssertionError as error:
            raise AssertionError(f"{error}; it has {self.text(selector)!r}") from None

    def call(self, method, **params):
        self._last_id += 1
        request = {"id": self._last_id, "method": method, "params": params, **self._session}
        os.write(self._process.stdin.fileno(), json.dumps(request).encode() + b"\0")
        while (message := self._next()).get("id") != self._last_id:
            pass
        return message.get("result", {})

    def _next(self):
        while b"\0" not in self._received:
            assert select.select([self._process.stdout], [], [], PATIENCE)[0], "Chromium does not answer"
            part = os.read(self._process.stdout.fileno(), 65536)
            assert part, "Chromium has ended"
            self._received += part
        message, _, self._received = self._received.partition(b"\0")
        return json.loads(message)


@contextlib.contextmanager
def opened(url, profile):
    assert shutil.which("chromium"), "this test needs Chromium"
    command = ["sh", "-c", START, "sh", *FLAGS, f"--user-data-dir={profile}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            yield Page(process, url)
        finally:
            process.terminate()

"""Tasks with hooks, and with a codec that keeps values in files. Its first call for each result fails."""

import asyncio
import json
import os
import signal
import uuid
from pathlib import Path

from quorate_client import Quorate


def folder():
    return Path(os.environ["WORK_FOLDER"])


def note(name, line):
    with (folder() / name).open("a") as file:
        file.write(f"{line}\n")


class Files:
    def __init__(self):
        self.has_failed = set()

    async def encode(self, value):
        if isinstance(value, str) and value not in self.has_failed:
            self.has_failed.add(value)
            raise ConnectionResetError
        while value == "HELD" and not (folder() / "gate").exists():
            note("held", os.getpid())
            await asyncio.sleep(0.05)
        name = uuid.uuid4().hex
        await asyncio.to_thread((folder() / name).write_text, json.dumps(value))
        return name

    async def decode(self, name):
        return json.loads(await asyncio.to_thread((folder() / name).read_text))


app = Quorate(codec=Files())


@app.task(retries=0)
def shout(text: str) -> str:
    if text == "kill the worker":
        os.kill(os.getppid(), signal.SIGKILL)
        signal.pause()
    return text.upper()


@shout.on_success
def succeeded(task, result):
    note("hooks", f"{task.args[0]}: {result}")


@shout.on_failure
def failed(task, error):
    note("hooks", f"{task.args[0]}: {error}")


@app.task(retries=0, timeout=2)
async def limited(text: str) -> str:
    return text.upper()


@app.task(retries=0, timeout=2)
def stubborn() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    while True:
        signal.pause()

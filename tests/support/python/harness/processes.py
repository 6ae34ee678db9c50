"""Runs commands, and servers that end with a `with` block."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen
from typing import Any, Self

Variables = dict[str, str]


class Servers:
    """Servers that end together. Logs go to `folder`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.running: list[Popen[Any]] = []
        folder.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        os.sync()  # or the servers' fsyncs would wait for what a build has left unwritten
        return self

    def start(
        self, name: str, *command: str | Path, env: Variables | None = None, cwd: Path | None = None
    ) -> Popen[bytes]:
        with open(self.folder / f"{name}.log", "ab") as log:
            process = Popen(command, env=os.environ | (env or {}), cwd=cwd, stdin=DEVNULL, stdout=log, stderr=log)
        self.running.append(process)
        return process

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.running):
            process.terminate()
            process.send_signal(signal.SIGCONT)  # a benchmark may have stopped it
        for process in self.running:
            try:
                process.wait(timeout=30)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@contextlib.contextmanager
def started(command: Sequence[str | Path], environment: Variables, **options: Any) -> Iterator[Popen[bytes]]:
    """Runs one process with exactly these variables. `options` go to `Popen`."""
    process = Popen(command, env=environment, stdin=DEVNULL, **options)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(timeout=120)


def output(*command: str | Path, env: Variables | None = None, cwd: Path | None = None) -> str:
    """The command's output. Raises with what it printed if it fails."""
    variables = os.environ | (env or {})
    done = subprocess.run(command, env=variables, cwd=cwd, text=True, stdout=PIPE, stderr=STDOUT, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} failed:\n{done.stdout[-2000:]}")
    return done.stdout

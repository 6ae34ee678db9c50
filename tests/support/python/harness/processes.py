"""Runs commands, and servers that end with a `with` block."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing import Self  # Python 3.10 does not have it.

Variables = dict[str, str]


class Servers:
    """Servers that end together. Logs go to `folder`. Each server gets `environment`, and its own variables."""

    def __init__(self, folder: Path, environment: Mapping[str, str] = os.environ) -> None:
        self.folder = folder
        self.environment = environment
        self.running: list[Popen[Any]] = []
        folder.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        os.sync()  # or the servers' fsyncs would wait for what a build has left unwritten
        return self

    def start(
        self, name: str, *command: str | Path, env: Variables | None = None, cwd: Path | None = None
    ) -> Popen[bytes]:
        variables = {**self.environment, **(env or {})}
        with open(self.folder / f"{name}.log", "ab") as log:
            process = Popen(command, env=variables, cwd=cwd, stdin=DEVNULL, stdout=log, stderr=log)
        self.running.append(process)
        return process

    def kill_all(self) -> None:
        for process in self.running:
            process.kill()
        for process in self.running:
            process.wait()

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

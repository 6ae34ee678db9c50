"""What all measurements share: servers, load, figures."""

import http.client
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Callable

HERE = Path(__file__).parent
# A kind of work, and the number of clients.
Load = tuple[str, int]


@dataclass(frozen=True)
class Figure:
    """One measurement: `work` per second with so many clients at a time."""

    system: str
    work: str
    clients: int
    per_second: float
    p50_ms: float | None = None
    p99_ms: float | None = None


class Servers:
    """Servers that end with the `with` block. Logs go to `folder`."""

    def __init__(self, folder: Path):
        self.folder = folder
        self.running: list[subprocess.Popen] = []
        folder.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> "Servers":
        os.sync()  # or the servers' fsyncs would wait for what a build has left unwritten
        return self

    def start(self, name: str, *command: str | Path, env: dict[str, str] | None = None, cwd: Path | None = None):
        log = open(self.folder / f"{name}.log", "ab")
        process = subprocess.Popen(
            [str(part) for part in command],
            env={**os.environ, **(env or {})},
            cwd=cwd,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
        self.running.append(process)
        return process

    def __exit__(self, *_):
        for process in reversed(self.running):
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
                process.send_signal(signal.SIGCONT)  # a benchmark may have stopped it
        for process in self.running:
            try:
                process.wait(timeout=30)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def output(*command: str | Path, env: dict[str, str] | None = None, cwd: Path | None = None) -> str:
    """The command's output. Raises with what it printed if it fails."""
    done = subprocess.run(
        [str(part) for part in command],
        env={**os.environ, **(env or {})},
        cwd=cwd,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} failed:\n{done.stdout[-2000:]}")
    return done.stdout


def environment(folder: Path, *packages: str | Path, version: str = "") -> Path:
    """The interpreter of a virtual environment with the packages. They are installed again if `version` changes."""
    python, installed = folder / "bin/python", folder / "installed"
    if not installed.exists() or installed.read_text() != version:
        if not python.exists():
            output(sys.executable, "-m", "venv", folder)
        output(python, "-m", "pip", "install", "-q", *packages)
        installed.write_text(version)
    return python


def until(reason: str, condition: Callable[[], object], seconds: float = 60):
    """Waits until the condition holds."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if found := condition():
                return found
        except (OSError, http.client.HTTPException, RuntimeError, ValueError):
            pass
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up waiting: {reason}")
        time.sleep(0.01)


def wrk(system: str, work: str, clients: int, seconds: int, url: str, script: Path, **env: str) -> Figure:
    """Closed-loop HTTP load. Raises if a request failed."""
    text = output(
        "wrk",
        f"-t{min(2, clients)}",
        f"-c{clients}",
        f"-d{seconds}s",
        "--timeout",
        "30s",
        "--latency",
        "-s",
        script,
        url,
        env=env,
    )
    if any(sign in text for sign in ("Non-2xx", "Socket errors", "Unexpected answer")):
        raise RuntimeError(f"{system}, {work}: requests failed\n{text}")
    rate = re.search(r"Requests/sec:\s+([\d.]+)", text)
    if float(rate[1]) == 0:
        raise RuntimeError(f"{system}, {work}: no request was answered\n{text}")
    return Figure(system, work, clients, float(rate[1]), latency_ms(text, "50%"), latency_ms(text, "99%"))


def latency_ms(text: str, percentile: str) -> float:
    value, unit = re.search(rf"{percentile}\s+([\d.]+)(us|ms|s|m)\b", text).groups()
    return float(value) * {"us": 0.001, "ms": 1, "s": 1000, "m": 60_000}[unit]

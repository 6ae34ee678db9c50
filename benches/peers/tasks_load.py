"""Measures a task queue: how fast clients enqueue tasks without work, and how fast workers do them.

A task notes when it was sent and when it started in the file STARTS. The program that enqueues them gets the number of
clients and seconds, and prints how many it sent per second."""

import os
import struct
import time
from pathlib import Path

from common import Figure, Load
from harness.processes import output
from harness.waiting import retry_until

NOTE = struct.Struct("dd")


def note_start(sent: float) -> None:
    """The body of the task. Appends of a few bytes do not mix."""
    file = os.open(os.environ["STARTS"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    os.write(file, NOTE.pack(sent, time.time()))
    os.close(file)


def measure(system: str, python: Path, program: Path, env: dict[str, str], seconds: int, loads: list[Load]) -> list[Figure]:
    figures, starts = [], Path(env["STARTS"])

    def run(clients: int, length: int) -> float:
        """Enqueues tasks, and waits until they are done. Returns how many were enqueued per second."""
        starts.unlink(missing_ok=True)
        sent, per_second = output(python, program, str(clients), str(length), env=env, cwd=program.parent).split()[-2:]
        size = int(sent) * NOTE.size
        retry_until(f"{sent} tasks are done", lambda: starts.exists() and starts.stat().st_size >= size, 600)
        return float(per_second)

    run(1, 1)  # the workers must have started before anything is measured
    for clients in sorted({clients for _, clients in loads}):
        figures.append(Figure(system, "enqueue", clients, run(clients, seconds)))
        notes = list(NOTE.iter_unpack(starts.read_bytes()))
        waits = sorted((started - sent) * 1000 for sent, started in notes)
        span = max(started for _, started in notes) - min(sent for sent, _ in notes)
        at = lambda part: waits[int(len(waits) * part)]
        figures.append(Figure(system, "task", clients, len(notes) / span, at(0.5), at(0.99)))
    return figures

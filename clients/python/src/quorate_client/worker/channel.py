"""What the supervisor and a child process tell each other: messages on a socket, and a status in shared memory.

```text
supervisor ── Run, Stop, Drain ──▶ child
           ◀─ Ready, Timer, Ended
```
"""

from __future__ import annotations

import marshal
import mmap
import os
import struct
import tempfile
import time
from collections.abc import Iterator
from typing import Any

RUN = "run"
STOP = "stop"
DRAIN = "drain"
READY = "ready"
TIMER = "timer"
ENDED = "ended"
"""The first item of a message:

- `RUN, number, start_by, is_alone, id, queue, payload, attempt, attempts_max`; numbers count up from 1
- `STOP, number`
- `DRAIN, 0`: workflows and actors end their leases soon
- `READY`
- `TIMER, number, is_on`: a function with a timeout and a codec begins or has returned
- `ENDED, number, outcome`; the outcome is a result, the fields of a `Failed`, the reason of a `HandedBack`,
  or `None` if the function did not start
"""

BEAT_SECONDS = 0.25

RECEIVE_BYTES = 64 * 1024
"""The C library maps and unmaps the memory of a larger buffer for each read."""

_LENGTH = struct.Struct("I")


def frame(*message: Any) -> bytes:
    body = marshal.dumps(message)
    return _LENGTH.pack(len(body)) + body


def shared_file() -> int:
    """The descriptor of a new file without a name."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create("quorate-worker")
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())


class Frames:
    """Splits received bytes into messages."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, received: bytes) -> Iterator[tuple[Any, ...]]:
        buffer = self._buffer
        buffer += received
        while len(buffer) >= _LENGTH.size and len(buffer) >= (end := _LENGTH.size + _LENGTH.unpack_from(buffer)[0]):
            message = marshal.loads(buffer[_LENGTH.size : end])
            del buffer[:end]
            yield message


class Status:
    """The child writes it. The supervisor can read it while the child is blocked, and after it has died."""

    BYTES = 24

    def __init__(self, descriptor: int) -> None:
        self._memory = mmap.mmap(descriptor, self.BYTES)
        self._numbers = memoryview(self._memory).cast("q")

    @property
    def accepted(self) -> int:
        """The number of the last task that the child has looked at. Later ones have not started."""
        return self._numbers[0]

    def accept(self, number: int) -> None:
        self._numbers[0] = number

    @property
    def silence(self) -> float:
        """Seconds since the child's event loop last ran its timer. All processes share the monotonic clock."""
        return (time.monotonic_ns() - self._numbers[1]) / 1e9

    def beat(self) -> None:
        self._numbers[1] = time.monotonic_ns()

    @property
    def signal(self) -> int:
        """The SIGTERM or SIGINT that the child has received, or 0."""
        return self._numbers[2]

    def note_signal(self, number: int) -> None:
        self._numbers[2] = number

    def close(self) -> None:
        self._numbers.release()
        self._memory.close()

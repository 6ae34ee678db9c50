"""Keeps the requests with an unknown outcome that several calls of `delay()` have shared.

The cluster knows only the key of the whole request. So each call gets a key that names the request and its place in it,
and a call with that key sends the whole request again.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import Any, NamedTuple

from ..transport.http import decode

PREFIX = "quorate-shared/"

BYTES_MAX = 64 * 1024 * 1024
"""The size of all kept requests. Above it, the oldest ones are forgotten."""

_ONLY_IN_FIRST_CALL = ("trace", "$hooks")
"""Members of a payload that a call with a key leaves out."""


class Place(NamedTuple):
    key: str
    """The key of the whole request."""
    tasks: Sequence[bytes]
    number: int


class Unanswered:
    """The kept requests, oldest first."""

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._bytes = 0
        self._requests: dict[str, Sequence[bytes]] = {}
        self._lock = threading.Lock()

    def keep(self, key: str, tasks: Sequence[bytes]) -> list[str]:
        """Returns the key for each task."""
        with self._lock:
            self._requests[key] = tasks
            self._bytes += sum(map(len, tasks))
            while self._bytes > self._bytes_max:
                self._bytes -= sum(map(len, self._requests.pop(next(iter(self._requests)))))
        return [f"{PREFIX}{key}/{number}" for number in range(len(tasks))]

    def find(self, task_key: str, task: bytes) -> Place:
        """Raises `ValueError` if the key cannot repeat this task. As a plain key, it could enqueue the task twice."""
        key, _, number = task_key.removeprefix(PREFIX).rpartition("/")
        tasks = self._requests.get(key, ())
        if not number.isdecimal() or int(number) >= len(tasks):
            raise ValueError(
                f"this process does not have the request of the key `{task_key}`, so the task's outcome stays unknown; "
                "give a task your own `idempotency_key` if another process may have to send it again"
            )
        if _call_of(tasks[int(number)]) != _call_of(task):
            raise ValueError(f"the key `{task_key}` belongs to a task with other arguments or options")
        return Place(key, tasks, int(number))


requests = Unanswered()
"""All apps of a process share it, as they share the keys that a cluster knows."""


def _call_of(task: bytes) -> Any:
    body = decode(task)
    for member in _ONLY_IN_FIRST_CALL:
        body["payload"].pop(member, None)
    return body

"""Computes the id that the cluster will give to a task. docs/reference/tasks.md has the rule.

Django's backend needs the id before the commit. An id of its own would not work with `app.tasks.get`.
"""

from __future__ import annotations

import struct

from blake3 import blake3

from ..transport.http import fresh_key

_CONTEXT = "quorate 2026 entity id from idempotency key"
_DIGITS = "0123456789abcdefghjkmnpqrstvwxyz"


def new_key_and_id(queue: str) -> tuple[str, str]:
    """An idempotency key, and the id of the task that a request with this key creates in the queue."""
    key = f"quorate-queue/{queue}/{fresh_key()}"
    return key, id_of(queue, key)


def id_of(queue: str, key: str) -> str:
    material = b"".join(struct.pack("<Q", len(field)) + field for field in (b"keys", key.encode()))
    number = int.from_bytes(blake3(material, derive_key_context=_CONTEXT).digest(16), "big")
    return f"tsk_{queue}." + "".join(_DIGITS[number >> shift & 31] for shift in range(125, -1, -5))

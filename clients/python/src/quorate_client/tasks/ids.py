"""Computes the id that the cluster will give to a task. docs/reference/tasks.md has the rule.

It needs BLAKE3, which Python lacks. The inputs are short, so one chunk of that hash is enough.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence

from ..transport.http import fresh_key

_CONTEXT = b"quorate 2026 entity id from idempotency key"
_DIGITS = "0123456789abcdefghjkmnpqrstvwxyz"

_IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
_PERMUTATION = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
_COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
_DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))
_CHUNK_START, _CHUNK_END, _ROOT, _DERIVE_KEY_CONTEXT, _DERIVE_KEY_MATERIAL = 1, 2, 8, 32, 64
_WORD = 0xFFFFFFFF


def new_key_and_id(queue: str) -> tuple[str, str]:
    """An idempotency key, and the id of the task that a request with this key creates in the queue."""
    key = f"quorate-queue/{queue}/{fresh_key()}"
    return key, id_of(queue, key)


def id_of(queue: str, key: str) -> str:
    material = b"".join(struct.pack("<Q", len(field)) + field for field in (b"keys", key.encode()))
    words = _hash(_hash(_IV, _CONTEXT, _DERIVE_KEY_CONTEXT), material, _DERIVE_KEY_MATERIAL)
    number = int.from_bytes(struct.pack("<4I", *words[:4]), "big")
    return f"tsk_{queue}." + "".join(_DIGITS[number >> shift & 31] for shift in range(125, -1, -5))


def _hash(words: Sequence[int], data: bytes, mode: int) -> Sequence[int]:
    assert 0 < len(data) <= 1024
    for start in range(0, len(data), 64):
        flags = mode | (_CHUNK_START if start == 0 else 0) | (_CHUNK_END | _ROOT if start + 64 >= len(data) else 0)
        words = _compress(words, data[start : start + 64], flags)
    return words


def _compress(words: Sequence[int], block: bytes, flags: int) -> list[int]:
    state = [*words, *_IV[:4], 0, 0, len(block), flags]
    message: Sequence[int] = struct.unpack("<16I", block.ljust(64, b"\0"))
    for _ in range(7):
        for number, (a, b, c, d) in enumerate(_COLUMNS + _DIAGONALS):
            for word, first, second in ((message[2 * number], 16, 12), (message[2 * number + 1], 8, 7)):
                state[a] = (state[a] + state[b] + word) & _WORD
                state[d] = _rotate_right(state[d] ^ state[a], first)
                state[c] = (state[c] + state[d]) & _WORD
                state[b] = _rotate_right(state[b] ^ state[c], second)
        message = [message[source] for source in _PERMUTATION]
    return [state[index] ^ state[index + 8] for index in range(8)]


def _rotate_right(word: int, bits: int) -> int:
    return (word >> bits | word << (32 - bits)) & _WORD

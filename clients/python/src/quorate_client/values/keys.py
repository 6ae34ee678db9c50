"""Turns any text into a key or a name that the API takes. Text that the API takes stays as it is."""

from __future__ import annotations

import hashlib
import re

_HEADER = re.compile(r'(?!")[!-~]{1,255}')
_FIELD_BYTES_MAX = 255
_NAME_CHARS_MAX = 64


def header_key(key: object) -> str:
    """An `Idempotency-Key`."""
    text = str(key)
    return text if _HEADER.fullmatch(text) else f"sha256-{_digest(text)}"


def field_key(key: object) -> str:
    """The `key` or the `unique_key` of a task."""
    text = str(key)
    fits = len(text.encode(errors="replace")) <= _FIELD_BYTES_MAX and not re.search("[\0\ud800-\udfff]", text)
    return text if fits else f"sha256-{_digest(text)}"


def resource_name(text: str) -> str:
    """The name of a queue or a schedule that is named after a function."""
    name = re.sub(r"[^A-Za-z0-9_.-]", "_", text)
    if name == text and len(name) <= _NAME_CHARS_MAX:
        return name
    return f"{name[-(_NAME_CHARS_MAX - 9) :]}-{_digest(text)[:8]}"


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()

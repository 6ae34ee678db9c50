"""The JSON of documents and of the values in queries. Both have one form, so a query finds what was stored."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from decimal import Decimal

from ..transport.http import encode
from ..values.codecs import plain


def document_json(value: object) -> bytes:
    """A `datetime` becomes an RFC 3339 time, and a `Decimal` a number with all its digits.

    Raises `TypeError` for a key that is no text, and for any other value that is no JSON.
    """
    try:
        plain(value)
    except TypeError:
        return _converted(value)
    return encode(value)


def _converted(value: object) -> bytes:
    if isinstance(value, Mapping):
        return b"{%s}" % b",".join(_member(key, item) for key, item in value.items())
    if isinstance(value, list | tuple):
        return b"[%s]" % b",".join(map(_converted, value))
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"the time {value} needs a time zone")
        return encode(value.isoformat())
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"{value} is no JSON number")
        return str(value).encode()
    return encode(value)


def _member(key: object, value: object) -> bytes:
    if not isinstance(key, str):
        raise TypeError(f"the key {key!r} would come back as text; a document has only keys of type str")
    return b"%s:%s" % (encode(key), _converted(value))

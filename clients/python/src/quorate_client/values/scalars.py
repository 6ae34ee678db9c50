"""The JSON forms of single values that JSON has no type for. All of them are text."""

from __future__ import annotations

import base64
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal, InvalidOperation
from pathlib import Path, PurePath, PurePosixPath
from typing import Any
from uuid import UUID

_DURATION = re.compile(r"(-?)P(?=.)(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d+))?S)?)?")


def _text(data: Any) -> str:
    if not isinstance(data, str):
        raise TypeError(f"expected text, got {type(data).__name__}")
    return data


def _iso(data: Any) -> str:
    """Python 3.10 reads neither `Z` nor fractions of any length."""
    text = re.sub(r"\.(\d+)", lambda fraction: f".{fraction[1]:0<6.6}", _text(data))
    return re.sub(r"[Zz]$", "+00:00", text)


def _dump_date(value: date) -> str:
    if isinstance(value, datetime):
        raise TypeError("a datetime would arrive as a date, without its time")
    return value.isoformat()


def _dump_duration(value: timedelta) -> str:
    """ISO 8601, such as `P1DT30.5S`."""
    size = abs(value)
    seconds = f"{size.seconds}.{size.microseconds:06}".rstrip("0").rstrip(".")
    return f"{'-' if value.days < 0 else ''}P{size.days}DT{seconds}S"


def _load_duration(data: Any) -> timedelta:
    if isinstance(data, int | float):
        return timedelta(seconds=data)
    match = _DURATION.fullmatch(_text(data))
    if match is None:
        raise ValueError(f"{data!r} is neither seconds nor a duration such as P1DT30S")
    days, hours, minutes, seconds = (int(part or 0) for part in match.groups()[1:5])
    size = timedelta(days, seconds, int(f"{match[6] or '':0<6.6}"), hours=hours, minutes=minutes)
    return -size if match[1] else size


def _load_decimal(data: Any) -> Decimal:
    try:
        return Decimal(str(data))
    except InvalidOperation:
        raise ValueError(f"{data!r} is no decimal number") from None


def _dump_bytes(value: bytes) -> str:
    return base64.b64encode(value).decode()


def _load_bytes(data: Any) -> bytes:
    return base64.b64decode(_text(data), validate=True)


SCALARS: dict[type, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    datetime: (datetime.isoformat, lambda data: datetime.fromisoformat(_iso(data))),
    date: (_dump_date, date.fromisoformat),
    time: (time.isoformat, lambda data: time.fromisoformat(_iso(data))),
    timedelta: (_dump_duration, _load_duration),
    Decimal: (str, _load_decimal),
    UUID: (str, lambda data: UUID(_text(data))),
    bytes: (_dump_bytes, _load_bytes),
    bytearray: (_dump_bytes, lambda data: bytearray(_load_bytes(data))),
    Path: (str, Path),
    PurePath: (str, PurePath),
    PurePosixPath: (str, PurePosixPath),
}
"""For each class, the functions to JSON and from JSON."""

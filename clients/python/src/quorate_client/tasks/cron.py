"""Finds the usual mistakes in a cron expression and its time zone. The cluster finds the others."""

from __future__ import annotations

import re
import zoneinfo
from typing import NamedTuple


class _Field(NamedTuple):
    name: str
    first: int
    last: int
    names: str = ""
    marks: str = ""
    """Characters with a special meaning. Only the cluster checks a part that has one."""


_DAY = _Field("day of the month", 1, 31, marks="LW?")
_MONTH = _Field("month", 1, 12, "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC")
_WEEKDAY = _Field("day of the week", 0, 7, "SUN MON TUE WED THU FRI SAT", marks="L#?+")
_TIME = _Field("second", 0, 59), _Field("minute", 0, 59), _Field("hour", 0, 23)
_FIELDS = *_TIME, _DAY, _MONTH, _WEEKDAY, _Field("year", 0, 9999)
_NICKNAMES = "@yearly", "@annually", "@monthly", "@weekly", "@daily", "@hourly"
_DAYS_OF_MONTHS = 31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31
_PART = re.compile(r"(?:\*|(\d+)-(\d+))(?:/0*[1-9]\d*)?|(\d+)")


def check_expression(expression: str) -> None:
    """Raises `ValueError` only for an expression that the cluster refuses."""
    if expression.strip().lower() in _NICKNAMES:
        return
    texts = expression.upper().split()
    if not 5 <= len(texts) <= 7:
        raise ValueError(f"`{expression}` is no cron expression; write five fields, or one of {', '.join(_NICKNAMES)}")
    texts = ["0", *texts] if len(texts) == 5 else texts
    fields = {field: _numbered(field, text) for field, text in zip(_FIELDS, texts, strict=False)}
    for field, text in fields.items():
        if not all(_is_valid(field, part) for part in text.split(",") if part):
            raise ValueError(f"`{expression}` is no cron expression; its {field.name} is wrong")
    days, months = fields[_DAY].split(","), fields[_MONTH].split(",")
    is_dates = fields[_WEEKDAY] in ("*", "?") and all(map(str.isdecimal, days + months))
    if is_dates and min(map(int, days)) > max(_DAYS_OF_MONTHS[int(month) - 1] for month in months):
        raise ValueError(f"`{expression}` never comes: no date has all of its fields")


def check_timezone(name: str) -> None:
    """Raises `ValueError` for an unknown name, if this machine has the whole database of time zones."""
    try:
        zoneinfo.ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        known = {zone.lower() for zone in zoneinfo.available_timezones()}
        # Some systems leave out old names such as `US/Eastern`, which the cluster knows.
        if "us/eastern" in known and name.lower() not in known:
            raise ValueError(f'`{name}` is no time zone; write one such as "Europe/Berlin" or "UTC"') from None


def _numbered(field: _Field, text: str) -> str:
    for number, name in enumerate(field.names.split(), field.first):
        text = text.replace(name, str(number))
    return text


def _is_valid(field: _Field, part: str) -> bool:
    if any(mark in part for mark in field.marks):
        return re.fullmatch(rf"[\d*/{field.marks}-]+", part) is not None
    found = _PART.fullmatch(part)
    return found is not None and all(field.first <= int(value) <= field.last for value in found.groups() if value)

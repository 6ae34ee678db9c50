"""The `Quorate` object that the setting `QUORATE` describes."""

from __future__ import annotations

import functools

from django.conf import settings

from ..app import Quorate


@functools.cache
def default_app() -> Quorate:
    return Quorate(**getattr(settings, "QUORATE", {}))

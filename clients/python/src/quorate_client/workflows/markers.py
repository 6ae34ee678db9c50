"""The names of entries that the worker makes for itself. They have no position, and are never left over."""

from __future__ import annotations

from ..durable.types import Entry

PREFIX = "quorate:"

STOP = f"{PREFIX}stop"
"""A wait whose end stops a function that has gone on after its cancellation."""

CHILDREN = f"{PREFIX}wait for children"
"""The step before the `on_failure` functions."""

FULL = f"{PREFIX}journal full"
"""A step whose outcome stops a function that has asked for more operations than its journal takes."""

UNDO = f"{PREFIX}undo"
"""The step that the `on_failure` functions share when the journal has no room for them."""

PATCH = f"{PREFIX}patch "
"""Followed by the name of a patch that the run has got. Its value is the version of the code."""


def is_marker(entry: Entry) -> bool:
    return entry["name"].startswith(PREFIX) and entry.get("position") is None

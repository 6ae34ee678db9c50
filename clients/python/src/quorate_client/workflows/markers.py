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

HASH_KEY = f"{PREFIX}hash key"
"""A step whose value is the key of the run's hashes, encoded by the codec. Without one, a hash confirms a guess."""

KEYED = f"{PATCH}{PREFIX}keyed hashes"
"""Comes with `HASH_KEY`. A worker of 0.1.5 would block the run. It takes this for a newer patch, and hands it back."""


def is_marker(entry: Entry) -> bool:
    return entry["name"].startswith(PREFIX) and entry.get("position") is None

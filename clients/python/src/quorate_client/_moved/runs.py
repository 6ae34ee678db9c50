"""The modules that releases had in `quorate_client.runs`."""

from ..actors import actor, actor_class, reference
from ..durable import errors, kinds, lists, targets, types, values
from ..workflows import context, definition, handle, journal, lifecycle, operation, playback, steps

__all__ = [
    "actor",
    "actor_class",
    "context",
    "definition",
    "errors",
    "handle",
    "journal",
    "kinds",
    "lifecycle",
    "lists",
    "operation",
    "playback",
    "reference",
    "steps",
    "targets",
    "types",
    "values",
]

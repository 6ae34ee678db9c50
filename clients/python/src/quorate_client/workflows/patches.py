"""`Patch`: the answer of `ctx.patched`.

Only a recorded operation proves that a run has passed a place. Outcomes do not, because several of them can arrive
before the run wakes up.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import Any, NoReturn

from ..durable.types import Entry
from .journal import fitting_label
from .markers import PATCH
from .playback import Playback


class Patch:
    """True if the journal has its marker, or if the run is here for the first time. Then the marker is recorded."""

    def __init__(self, playback: Playback, name: str, version: int) -> None:
        playback.check_open()
        marker = PATCH + fitting_label(name)
        # A run that its full journal has stopped records no new marker, and must take the same path in each pass.
        is_new_place = not playback.was_here and playback.overflow is None
        is_applied = marker in playback.journal.entries or is_new_place
        self._marker = playback.mark(marker, {"op": "step", "value": version}, lambda _: None) if is_applied else None

    def __await__(self) -> Generator[Any, None, bool]:
        if self._marker is not None:
            yield from self._marker.ended().__await__()
        return self._marker is not None

    def __bool__(self) -> NoReturn:
        raise TypeError("ctx.patched(…) must be awaited")


def patched_version(entries: Iterable[Entry]) -> int:
    """The highest version of the code that has applied a patch to a run."""
    versions = (entry.get("value") for entry in entries if entry["name"].startswith(PATCH))
    return max((version for version in versions if isinstance(version, int)), default=0)

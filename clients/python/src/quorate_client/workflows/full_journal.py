"""The entries with which a run is stopped and undone when its journal is full. The cluster always has room for them.

An `on_failure` function that finds no room is recorded in the entry `UNDO`, where it replaces the function before it.
That entry stays open until the run ends. The functions run in order, so the latest one proves that the others are done.

A full journal blocks the run, and `cancel` with `resume` then undoes it. But a run with `on_failure` functions fails
and is undone at once if it starts too many operations together, before `should_restart` is true.
"""

from __future__ import annotations

from typing import Any, cast

from ..durable.types import Entry
from .markers import FULL, UNDO

ENTRIES_MAX = 1000
"""The cluster's limit. The worker checks it first, so that no step runs whose result could not be recorded."""

FULL_ERROR = f"the journal is full (journal-full): it takes {ENTRIES_MAX} entries; use restart or children"


def stop_op(*, is_cancelled: bool) -> dict[str, Any]:
    """The op that stops the function. Its value is the status with which the run will end."""
    return {"op": "step", "name": FULL, "value": "cancelled" if is_cancelled else "failed"}


def is_cancelled_when_full(entries: dict[str, Entry]) -> bool:
    return FULL in entries and entries[FULL].get("value") == "cancelled"


def shared_op(step: Entry, retry_in: str) -> dict[str, Any]:
    """The op that records an attempt of an `on_failure` function in the shared entry."""
    message = f"`{step['name']}`: {step.get('error', 'done')}"
    return {"op": "step", "name": UNDO, "error": {"message": message, "step": _kept(step)}, "retry_in": retry_in}


def closing_op(last: Entry) -> dict[str, Any]:
    return {"op": "step", "name": UNDO, "value": {"step": _kept(last)}}


def unshared(entry: Entry) -> Entry:
    """Replaces the shared entry by that of its latest function. Returns any other entry as it is."""
    if entry["name"] != UNDO:
        return entry
    step = cast(dict[str, Entry], entry.get("value") or entry["error"])["step"].copy()
    if step["status"] == "open" and "retry_at" in entry:
        step["retry_at"] = entry["retry_at"]
    return step


def _kept(step: Entry) -> dict[str, Any]:
    """Nobody reads the result of an `on_failure` function."""
    return {field: value for field, value in step.items() if field not in ("value", "stored", "retry_at")}

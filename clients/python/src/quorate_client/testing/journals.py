"""`replay` checks the code of a workflow against a recorded journal. It needs no node, and runs no step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timezone
from typing import Any

from ..durable.large import pieces_in, unpacked
from ..durable.types import Entry, Origin
from ..workflows import lifecycle
from ..workflows.definition import WorkflowDef
from ..workflows.journal import Journal
from ..workflows.playback import Playback
from ..workflows.stored import opened_entry


class ReplayError(AssertionError):
    """A run with this journal would be blocked by today's code."""


async def replay(
    workflow: WorkflowDef[..., Any], journal: Sequence[Entry] | Mapping[str, Any], *, key: str | None = None
) -> None:
    """Raises `ReplayError` if the code does not fit the journal, which may be that of a run that has not ended.

    `journal` is the result of `handle.journal()`, also after it was stored as JSON, or the answer of `GET …/journal`.
    That answer lacks the `key`, so pass it if the code reads `ctx.key`.
    """
    if isinstance(journal, Mapping) and journal.get("has_more"):
        raise ValueError("this is only a page of the journal; join the `data` of all pages")
    entries: Sequence[Entry] = journal["data"] if isinstance(journal, Mapping) else journal
    if not entries:
        return
    caller, stored = workflow.app.caller, {entry["name"]: entry for entry in entries}
    known: dict[str, Any] = dict(journal if isinstance(journal, Mapping) else entries[0].get("run", {}))
    data = known.get("input")
    if (pieces := pieces_in(stored, data)) is None:
        return  # The function has not begun.
    if "input" in known:
        known["input"] = await unpacked(caller, data, pieces)
    entries = [await opened_entry(caller, entry, stored, {}) for entry in entries]
    origin = _origin(workflow, known, key)
    playback = Playback(Journal(entries), lambda: None, lambda: datetime.now(timezone.utc))
    playback.usage.add_pieces(data)
    main = lifecycle.begin(workflow, playback, origin)
    try:
        await playback.catch_up()
        ending = main.result() if main.done() and not main.cancelled() else None
        if playback.mismatch is not None:
            raise ReplayError(playback.mismatch)
        if ending is not None and ending.kind == "bug":
            raise ReplayError(f"the code raises {ending.value!r}") from ending.value
        waits = ", ".join(f"`{name}`" for name in playback.unresolved)
        if reason := lifecycle.left_over(playback, place="has ended" if ending else f"waits for {waits}"):
            raise ReplayError(reason)
    finally:
        playback.close()


def _origin(workflow: WorkflowDef[..., Any], known: Mapping[str, Any], key: str | None) -> Origin:
    key = key or known.get("key", "replay")
    origin = Origin(key=key, input=known.get("input"), code_version=known.get("code_version"))
    try:
        workflow.load_input(origin["input"])
    except TypeError as error:
        if "input" not in known:
            raise ValueError("the journal lacks the run's input; use `handle.journal()`, or the whole page") from error
        raise ReplayError(f"the input does not fit `{workflow.name}`: {error}") from error
    return origin

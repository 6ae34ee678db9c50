"""`SharedUndo` records `on_failure` functions in one shared entry, once the journal has no room for their own."""

from __future__ import annotations

from typing import Any

from ...workflows.full_journal import ENTRIES_MAX, closing_op, is_cancelled_when_full, shared_op
from ...workflows.journal import Journal
from ...workflows.markers import UNDO
from ...workflows.operation import Operation
from ...workflows.playback import Playback
from ...workflows.steps import Step
from .records import entry_of


class SharedUndo:
    def __init__(self, journal: Journal, *, was_refused: bool) -> None:
        """`was_refused` is true if the cluster has ended the last lease with `journal-full`."""
        self.is_journal_full = was_refused or journal.shared is not None or is_cancelled_when_full(journal.entries)
        self._journal = journal
        self._latest = None if journal.shared is None else journal.shared["name"]
        """The name of the function that the shared entry is for."""

    def takes(self, operation: Operation[Any], playback: Playback) -> bool:
        """Decides, before an operation starts, if it is recorded in the shared entry."""
        if not is_undo(operation) or operation.identity.position is None:
            return False
        if operation.name not in self._journal.entries and (
            self.is_journal_full or playback.size > ENTRIES_MAX or playback.usage.has_many_bytes()
        ):
            self.is_journal_full = True
            self._latest = operation.name
        return operation.name == self._latest

    def stored(self, ops: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """The ops as the cluster gets them."""
        if self._latest is None:
            return ops
        return [self._shared(op) if op.get("name") == self._latest else op for op in ops]

    def closing_ops(self) -> list[dict[str, Any]]:
        """Ends the shared entry together with the run."""
        last = self._journal.entries.get(self._latest or "")
        return [closing_op(last)] if last is not None and last["status"] == "done" else []

    def _shared(self, op: dict[str, Any]) -> dict[str, Any]:
        if op["op"] == "emit":
            return op | {"name": UNDO}
        return shared_op(entry_of(op, self._journal.entries.get(op["name"])), op.get("retry_in", "0s"))


def is_undo(operation: Operation[Any]) -> bool:
    """True for an `on_failure` function, and for the wait for children before the first one."""
    return isinstance(operation.work, Step) and operation.work.is_compensation

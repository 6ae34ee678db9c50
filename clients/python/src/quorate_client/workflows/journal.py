"""`Journal`: the recorded entries of a run, and the rules that match the operations of its code to them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple, cast

from ..durable.hashes import ArgumentsHash
from ..durable.types import Entry
from ..durable.values import digest
from .full_journal import unshared
from .markers import UNDO

LABEL_BYTES_MAX = 110
"""A name has at most 128 bytes, with its counter."""


class MismatchError(Exception):
    """The code does not fit the journal."""


class Identity(NamedTuple):
    name: str
    position: int | None
    type: str
    hash: str | None


class Names:
    """Names the operations of one pass through the code, without regard to the order in which they complete.

    Those of the main asyncio task are counted. Those of other tasks have no order, so their names must be unique.
    """

    def __init__(self) -> None:
        self._counts: dict[str, int] = {}
        self._position = 0
        self._taken: set[str] = set()

    def next(self, label: str, *, is_chosen: bool, is_main: bool) -> tuple[str, int | None]:
        """The name and the position of an operation. A chosen name gets a counter only when it is used again."""
        name, position = fitting_label(label), None
        if is_main:
            self._position += 1
            self._counts[name] = self._counts.get(name, 0) + 1
            count, position = self._counts[name], self._position
            name = name if is_chosen and count == 1 else f"{name}:{count}"
        if name in self._taken:
            raise MismatchError(
                f"the name `{name}` is used twice; outside of the workflow's main asyncio task each operation needs "
                "a unique name: ctx.options(name=…)"
            )
        self._taken.add(name)
        return name, position


class Journal:
    def __init__(self, entries: Iterable[Entry]) -> None:
        self.entries: dict[str, Entry] = {}
        """By name."""
        self.ranks: dict[str, int] = {}
        """The entries that have an outcome, in the order in which they got it."""
        self.input: Any = None
        """The run's input. Like the values of entries, it shows the fields that classes had earlier."""
        self.shared: Entry | None = None
        """The `on_failure` function that the shared entry held when the journal was read."""
        self._positions: dict[int, str] = {}
        for entry in sorted(entries, key=lambda entry: entry.get("resolved", 0)):
            if entry["name"] == UNDO:
                entry = self.shared = unshared(entry)
            self.put(entry)

    def put(self, entry: Entry) -> None:
        name = entry["name"]
        self.entries[name] = entry
        if (position := entry.get("position")) is not None:
            self._positions[position] = name
        if entry["status"] != "open":
            self.ranks.setdefault(name, len(self.ranks))

    def find(self, asked: Identity) -> Entry | None:
        """The entry of an operation, or `None` for a new one. Raises `MismatchError` if another one has its place."""
        entry = self.entries.get(self._positions.get(-1 if asked.position is None else asked.position, asked.name))
        if entry is None:
            return None
        found = Identity(entry["name"], entry.get("position"), entry["type"], entry.get("hash"))
        if found[:3] != asked[:3]:
            raise MismatchError(f"the code asks for {_text(asked)}, but the journal has {_text(found)}")
        if found.hash is not None and found.hash != asked.hash and not self._had(asked.hash, found.hash):
            raise MismatchError(f"the code asks for {_text(asked)} with other arguments than the journal has")
        return entry

    def find_replaced(self, asked: Identity) -> Entry | None:
        """The entry of an `on_failure` function that a later one has replaced in the shared entry."""
        if self.shared is None or asked.position is None or asked.position >= self.shared["position"]:
            return None
        self.put(cast(Entry, {"name": asked.name, "position": asked.position, "type": "step", "status": "done"}))
        return self.entries[asked.name]

    def _had(self, asked: str | None, recorded: str) -> bool:
        values = (self.input, *(entry.get("value") for entry in self.entries.values()))
        return isinstance(asked, ArgumentsHash) and asked.was(recorded, values)


def entry_type(op: dict[str, Any]) -> str:
    """The type of the entry that an op makes."""
    return "send" if op["op"] == "reply" else str(op["op"])


def _text(identity: Identity) -> str:
    place = "outside of the main task" if identity.position is None else f"at position {identity.position}"
    return f"the {identity.type} `{identity.name}` {place}"


def fitting_label(label: str) -> str:
    if label and label.isprintable() and len(label.encode()) <= LABEL_BYTES_MAX:
        return label
    return f"{ascii(label)[1:-1][:80]}-{digest(label)}"

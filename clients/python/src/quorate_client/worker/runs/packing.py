"""`Packing` converts between the values of one lease of a workflow and their stored forms: encoded, or in pieces.

The pieces of a step's result are entries before the step's own. Those of a run's result are its last entries; a parent
copies them, because it may outlast the child's journal. Those of an input come as signals, and waits take them before
the function begins. A parent records the pieces for a child first, so that it can send the rest after a crash.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ...durable.large import PIECE, Pieces, packed, piece_names, pieces_in, unpacked
from ...durable.types import Entry
from ...durable.values import digest
from ...transport.http import Caller, fresh_key
from ...values.envelopes import ValueCodec, each, sealed, sealed_call, tag_of
from ...workflows.journal import Journal
from ...workflows.stored import opened_entry

Op = dict[str, Any]

INPUT_TIMEOUT = "1h"
"""A run fails if the pieces of its input take longer. Its client was interrupted then."""

PIECES = "pieces"
"""A member of an op whose value is packed already. It has the pieces, and never reaches the cluster."""

_FOR_CHILD = f"{PIECE}for "


class Packing:
    def __init__(self, caller: Caller, kind: str, key: str) -> None:
        self.journal = Journal(())
        self.ops: list[Op] = []
        """Ops that reading has made necessary."""
        self._caller = caller
        self._run = {"kind": kind, "key": key}
        self._made: set[str] = set()
        """The names of the ops for pieces in this lease."""

    async def load(self, entries: list[Entry]) -> None:
        """Reads the journal, and finds the pieces that a child has not got."""
        if not entries:
            return
        stored = {entry["name"]: entry for entry in entries}
        self.journal = Journal(await self.all_opened(entries))
        for note in (entry["value"] for entry in entries if entry["name"].startswith(_FOR_CHILD)):
            assert isinstance(note, dict)
            if note["child"] in stored and stored[note["child"]].get("child") == {"workflow": note["to"]}:
                self.ops += self._sends(pieces_in(stored, note["input"]) or {}, note["to"])

    async def opened(self, entry: Entry) -> Entry:
        return (await self.all_opened([entry]))[0]

    async def all_opened(self, entries: list[Entry]) -> list[Entry]:
        """The pieces of a value may be among these entries."""
        if all(tag_of(entry.get("value")) is None for entry in entries):
            return entries
        known = self.journal.entries | {entry["name"]: entry for entry in entries}
        return await each(lambda _, entry: self._opened(entry, known), self._caller.codec, entries)

    def input_waits(self, data: Any) -> list[Op]:
        """The next waits for the pieces of the input. The last piece is awaited first, so the run wakes only once."""
        names, entries = piece_names(data), self.journal.entries
        if any(name in entries and entries[name]["status"] != "done" for name in names):
            return []
        wanted = [name for name in (names if names[-1] in entries else names[-1:]) if name not in entries]
        return [{"op": "wait", "name": name, "any": [{"signal": name}, {"after": INPUT_TIMEOUT}]} for name in wanted]

    async def input(self, data: Any) -> Any:
        return await unpacked(self._caller, data, pieces_in(self.journal.entries, data))

    async def packed_ops(self, ops: Iterable[Op]) -> list[Op]:
        """The value of a step must be packed already."""
        encoded = await each(self._encoded, self._caller.codec, list(ops))
        return [one for op in encoded for one in self._with_pieces(op)]

    async def packed_then(self, then: Any) -> tuple[list[Op], Any]:
        """The ops that must come before the end of the run, and that end."""
        if isinstance(then, dict) and "succeed" in then:
            data, pieces = await packed(self._caller, "the result", then["succeed"])
            return self._steps(pieces), {"succeed": data | {"run": [*self._run.values()]} if pieces else data}
        if isinstance(then, dict) and "restart" in then:
            data, pieces = await packed(self._caller, "the new input", then["restart"])
            return self._sends(pieces, self._run), {"restart": data}
        return [], then

    async def _opened(self, entry: Entry, entries: dict[str, Entry]) -> Entry:
        fetched: Pieces = {}
        entry = await opened_entry(self._caller, entry, entries, fetched)
        self.ops += self._steps(fetched)
        return entry

    async def _encoded(self, codec: ValueCodec | None, op: Op) -> Op:
        if op.get("cancelled"):
            return op
        if "workflow" not in op:
            return await sealed_op(codec, op)
        data, pieces = await packed(self._caller, f"the input of `{op['name']}`", op["workflow"]["input"])
        return op | {"workflow": op["workflow"] | {"input": data}, PIECES: pieces}

    def _with_pieces(self, op: Op) -> list[Op]:
        pieces = op.pop(PIECES, {})
        if not pieces or "workflow" not in op:
            return [*self._steps(pieces), op]
        child = op["workflow"]
        to = {"kind": child["kind"], "key": child.setdefault("key", fresh_key())}
        note = {"child": op["name"], "to": to, "input": child["input"]}
        notes = self._steps({f"{_FOR_CHILD}{digest(note)}": note})
        return [*self._steps(pieces), *notes, op, *self._sends(pieces, to)]

    def _steps(self, values: dict[str, Any]) -> list[Op]:
        if not values:
            return []
        return self._new({"op": "step", "name": name, "value": value} for name, value in values.items())

    def _sends(self, pieces: Pieces, to: dict[str, str]) -> list[Op]:
        return self._new(
            {"op": "send", "name": f"{name} to {digest(to)}", "to": {"workflow": to, "signal": name, "data": piece}}
            for name, piece in pieces.items()
        )

    def _new(self, ops: Iterable[Op]) -> list[Op]:
        new = [op for op in ops if op["name"] not in self._made and op["name"] not in self.journal.entries]
        self._made.update(op["name"] for op in new)
        return new


async def sealed_op(codec: ValueCodec | None, op: Op) -> Op:
    """Passes the values of an op through the codec, unless it is a step."""
    if "task" in op:
        return op | {"task": op["task"] | {"payload": await sealed_call(codec, op["task"]["payload"])}}
    if "workflow" in op:
        return op | {"workflow": op["workflow"] | {"input": await sealed(codec, op["workflow"]["input"])}}
    if "to" in op:
        to = op["to"]
        return op | {
            "to": to | {"data": await sealed(codec, to["data"])} if "data" in to else await sealed_call(codec, to)
        }
    if op["op"] == "reply" and "value" in op:
        return op | {"value": await sealed(codec, op["value"])}
    if op["op"] == "emit":
        return op | {"values": await each(sealed, codec, op["values"])}
    return await sealed_call(codec, op) if op["op"] == "timer" else op

from ..durable.hashes import ArgumentsHash as ArgumentsHash
from ..durable.types import Entry as Entry
from ..durable.values import digest as digest
from collections.abc import Iterable
from typing import Any, NamedTuple

LABEL_BYTES_MAX: int

class MismatchError(Exception): ...

class Identity(NamedTuple):
    name: str
    position: int | None
    type: str
    hash: str | None

class Names:
    def __init__(self) -> None: ...
    def next(self, label: str, *, is_chosen: bool, is_main: bool) -> tuple[str, int | None]: ...

class Journal:
    entries: dict[str, Entry]
    ranks: dict[str, int]
    input: Any
    def __init__(self, entries: Iterable[Entry]) -> None: ...
    def put(self, entry: Entry) -> None: ...
    def find(self, asked: Identity) -> Entry | None: ...

def entry_type(op: dict[str, Any]) -> str: ...
def fitting_label(label: str) -> str: ...

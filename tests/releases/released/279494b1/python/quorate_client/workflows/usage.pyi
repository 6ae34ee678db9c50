from ..durable.large import PIECE_BYTES as PIECE_BYTES, piece_names as piece_names
from ..durable.types import Entry as Entry
from ..transport.http import encode as encode
from _typeshed import Incomplete
from typing import Any

RESTART_ENTRIES: int
RESTART_BYTES: Incomplete

class Usage:
    def __init__(self) -> None: ...
    def add(self, entry: Entry) -> None: ...
    def add_pieces(self, data: Any) -> None: ...
    def is_high(self) -> bool: ...

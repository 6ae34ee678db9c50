from ..durable.types import Entry as Entry
from ..durable.values import check_size as check_size
from ..types import Json as Json
from ..values.codecs import plain as plain
from .playback import Playback as Playback
from _typeshed import Incomplete
from collections.abc import Awaitable
from typing import Any

REPLY_BYTES_MAX: Incomplete

class Question:
    data: Any
    def __init__(self, playback: Playback, entry: Entry, bytes_max: int) -> None: ...
    def reply(self, value: Json = None) -> Awaitable[None]: ...
    def reject(self, text: str) -> Awaitable[None]: ...

from ...durable.values import VALUE_BYTES_MAX as VALUE_BYTES_MAX
from ...transport.http import decode as decode, encode as encode
from ...values.codecs import plain as plain
from _typeshed import Incomplete
from collections.abc import Callable
from typing import Any

PAUSE_SECONDS: float
OUTPUT_BYTES_MAX: Incomplete
BATCH_BYTES_MAX: Incomplete
BATCH_VALUES_MAX: int

class Emitter:
    def __init__(self, name: str, send: Callable[[dict[str, Any]], None]) -> None: ...
    def emit(self, value: Any) -> None: ...
    def close(self) -> None: ...

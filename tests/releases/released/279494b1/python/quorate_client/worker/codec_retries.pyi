from ..transport.http import decode as decode, encode as encode
from ..values.envelopes import ValueCodec as ValueCodec
from _typeshed import Incomplete
from collections.abc import Awaitable as Awaitable
from typing import Any

log: Incomplete
RETRY_SECONDS: float
RETRY_BEFORE_WORK_SECONDS: float
ATTEMPTS_MAX: int
PAUSE_MIN_SECONDS: float
PAUSE_MAX_SECONDS: float

class RetryingCodec:
    has_work_begun: bool
    def __init__(self, codec: ValueCodec, attempts: int = 1) -> None: ...
    async def encode(self, json: Any, /) -> Any: ...
    async def decode(self, json: Any, /) -> Any: ...

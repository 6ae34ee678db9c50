from ..app import Quorate as Quorate
from ..errors import QuorateError as QuorateError
from ..types import QueueInfo as QueueInfo
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine as Coroutine
from typing import Any

log: Incomplete
SUFFIX: str
CHECK_SECONDS: float
GONE_SECONDS: float

async def serve_when_stranded(app: Quorate, queue: str, serve: Callable[[str], Coroutine[Any, Any, None]]) -> None: ...

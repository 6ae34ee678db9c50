from ..errors import InvalidRequestError as InvalidRequestError
from ..tasks.result import pause as pause, waiting_for as waiting_for
from ..transport.http import Caller as Caller, prefer as prefer
from ..values.envelopes import opened as opened
from .errors import ActorRejectedError as ActorRejectedError
from collections.abc import Awaitable as Awaitable, Callable
from typing import Any

async def reply_to(caller: Caller, post: Callable[[int], Awaitable[Any]], *, kind: str, path: str, timeout: float, late: str) -> Any: ...

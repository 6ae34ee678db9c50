from .app import Quorate as Quorate
from .errors import NotFoundError as NotFoundError, QuorateError as QuorateError, VersionMismatchError as VersionMismatchError
from .feed import Change as Change, CursorGoneError as CursorGoneError, Feed as Feed, FeedPage as FeedPage, Include as Include, WAIT as WAIT, names as names
from .http import Caller as Caller, run_blocking as run_blocking
from .keys import resource_name as resource_name
from .resources import Documents as Documents
from .spans import Span as Span
from _typeshed import Incomplete
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

log: Incomplete
Handler = TypeVar('Handler', bound=Callable[[list[Change]], Any])
Start: Incomplete
COLLECTION: str
TURN_SECONDS: float
IDLE_STORE_SECONDS: float
WATCHING_MAX: int
PARTS_SECONDS: float
RETRY_SECONDS: float
WARNING_SECONDS: float

class Consumer:
    app: Incomplete
    name: Incomplete
    function: Incomplete
    source: Incomplete
    types: Incomplete
    start: Incomplete
    include: Incomplete
    limit: Incomplete
    task: Incomplete
    def __init__(self, app: Quorate, name: str, function: Callable[[list[Change]], Any], *, types: Sequence[str], start: Start, include: Sequence[Include], limit: int, queue: str | None, timeout: Span | None) -> None: ...
    @staticmethod
    def source_of(function: Callable[..., Any]) -> str: ...
    async def register(self) -> int: ...
    async def watch(self) -> None: ...

class _Cursor:
    text: str
    def __init__(self, caller: Caller, consumer: Consumer, part: int) -> None: ...
    async def load(self) -> None: ...
    async def store(self, text: str) -> bool: ...

def served_by(app: Quorate, queues: Sequence[str]) -> list[Consumer]: ...

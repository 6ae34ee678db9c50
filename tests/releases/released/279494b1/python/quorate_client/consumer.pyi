from .api.feed import Change as Change, CursorGoneError as CursorGoneError, Feed as Feed, FeedPage as FeedPage, Include as Include, WAIT as WAIT, names as names
from .api.resources import Documents as Documents
from .errors import NotFoundError as NotFoundError, QuorateError as QuorateError, TaskError as TaskError, VersionMismatchError as VersionMismatchError
from .tasks.result import AsyncResult as AsyncResult
from .tasks.task import Task as Task
from .transport.client import Client as Client
from .transport.http import Caller as Caller, run_blocking as run_blocking
from .values.keys import resource_name as resource_name
from .values.spans import Span as Span
from _typeshed import Incomplete
from collections.abc import Callable, Sequence
from typing import Any, Protocol, TypeVar

log: Incomplete
Handler = TypeVar('Handler', bound=Callable[[list[Change]], Any])
Start: Incomplete
COLLECTION: str
DECLARATIONS: str
TURN_SECONDS: float
IDLE_STORE_SECONDS: float
WATCHING_MAX: int
PARTS_SECONDS: float
RETRY_SECONDS: float
WARNING_SECONDS: float

class ConsumerApp(Client, Protocol):
    consumers: dict[str, Consumer]
    documents: Documents
    feed: Feed
    @property
    def task(self) -> Callable[..., Any]: ...

class Consumer:
    app: Any
    name: Incomplete
    function: Incomplete
    source: Incomplete
    types: Incomplete
    start: Incomplete
    include: Incomplete
    limit: Incomplete
    task: Task[[int], Any, Any]
    def __init__(self, app: ConsumerApp, name: str, function: Callable[[list[Change]], Any], *, types: Sequence[str], start: Start, include: Sequence[Include], limit: int, queue: str | None, timeout: Span | None) -> None: ...
    @staticmethod
    def source_of(function: Callable[..., Any]) -> str: ...
    async def register(self) -> int: ...
    async def watch(self) -> None: ...

class _Cursor:
    text: str
    def __init__(self, caller: Caller, consumer: Consumer, part: int) -> None: ...
    async def find(self) -> bool: ...
    async def load(self) -> None: ...
    async def store(self, text: str) -> bool: ...

def served_by(app: ConsumerApp, queues: Sequence[str]) -> list[Consumer]: ...

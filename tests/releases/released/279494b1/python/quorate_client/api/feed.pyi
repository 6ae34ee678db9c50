from ..errors import ApiError as ApiError
from ..transport.http import Caller as Caller, blocking as blocking, run_blocking as run_blocking
from ..values.spans import Span as Span, seconds as seconds, span_text as span_text
from _typeshed import Incomplete
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any, Literal
from typing_extensions import NotRequired, TypedDict

WAIT: float
Include: Incomplete

class CursorGoneError(ApiError, statuses=(410,)):
    @property
    def successors(self) -> dict[int, str]: ...

class FeedEvent(TypedDict):
    sequence: int
    type: str
    data: Any

class Change(TypedDict):
    type: str
    id: str
    change: Literal['snapshot', 'updated', 'rewritten', 'erased']
    version: int
    at: str
    events: NotRequired[list[FeedEvent]]
    events_missing: NotRequired[bool]
    state: NotRequired[Any]
    state_version: NotRequired[int | None]
    state_missing: NotRequired[bool]

class FeedPage(TypedDict):
    data: list[Change]
    cursor: str
    has_more: bool
    behind_ms: int
    in_snapshot: bool

class FeedPart(TypedDict):
    part: int
    oldest: str | None
    newest: str | None

class FeedInfo(TypedDict):
    types: list[str]
    retention: str
    publishable: list[str]
    parts: list[FeedPart]

class Feed:
    def __init__(self, caller: Caller) -> None: ...
    async def get(self) -> FeedInfo: ...
    async def configure(self, types: Sequence[str], *, retention: Span | None = None) -> FeedInfo: ...
    async def page(self, part: int, cursor: str = 'oldest', *, types: Sequence[str] = (), include: Sequence[Include] = (), limit: int = 100, wait: Span = 0) -> FeedPage: ...
    async def read(self, part: int, cursor: str = 'oldest', *, types: Sequence[str] = (), include: Sequence[Include] = (), limit: int = 100, wait: Span = ..., follow: bool = True) -> AsyncIterator[FeedPage]: ...

class BlockingFeed:
    get: Incomplete
    configure: Incomplete
    page: Incomplete
    def __init__(self, feed: Feed) -> None: ...
    def read(self, part: int, cursor: str = 'oldest', *, types: Sequence[str] = (), include: Sequence[Include] = (), limit: int = 100, wait: Span = ..., follow: bool = True) -> Iterator[FeedPage]: ...

def names(given: Sequence[str]) -> list[str]: ...

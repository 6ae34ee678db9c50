import asyncio
from ..actors.actor_class import ActorDef as ActorDef
from ..types import Page as Page
from ..values.scalars import SCALARS as SCALARS
from ..values.spans import Span as Span, seconds as seconds, span_text as span_text
from ..worker import Worker as Worker
from _typeshed import Incomplete
from collections.abc import Awaitable as Awaitable
from datetime import datetime
from typing import NamedTuple

POLL_SECONDS: float
PAGE: int
IDLE_SECONDS: float
SLACK_SHARE: float

class _Snapshot(NamedTuple):
    busy: list[str]
    next_due: datetime | None
    next_run_due: datetime | None
    versions: dict[str, int]

class Environment:
    url: Incomplete
    worker: Incomplete
    def __init__(self, url: str, worker: Worker, running: asyncio.Task[None]) -> None: ...
    async def now(self) -> datetime: ...
    async def settle(self, timeout: float = 60.0) -> None: ...
    async def advance(self, by: Span, timeout: float = 60.0) -> None: ...

class BlockingEnvironment:
    url: Incomplete
    worker: Incomplete
    def __init__(self, environment: Environment, loop: asyncio.AbstractEventLoop) -> None: ...
    def now(self) -> datetime: ...
    def settle(self, timeout: float = 60.0) -> None: ...
    def advance(self, by: Span, timeout: float = 60.0) -> None: ...

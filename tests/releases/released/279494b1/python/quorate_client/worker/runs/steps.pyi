import asyncio
from ...durable.errors import NOT_STORED as NOT_STORED
from ...durable.large import LargeValueError as LargeValueError, packed as packed
from ...durable.types import Entry as Entry
from ...transport.http import Caller as Caller
from ...values.envelopes import CodecError as CodecError
from ...values.spans import time_text as time_text
from ...workflows.operation import Operation as Operation
from ...workflows.steps import Step as Step
from ..functions import describe as describe
from ..leased import Leased as Leased
from ..threads import Watched as Watched
from .attempts import Attempted as Attempted, attempt as attempt, lost as lost, next_attempt as next_attempt, not_stored as not_stored
from .output import Emitter as Emitter
from .packing import PIECES as PIECES
from .records import IN_PROGRESS as IN_PROGRESS
from collections.abc import Callable
from concurrent import futures
from datetime import datetime as datetime
from typing import Any

THREADS_PER_RUN: int
STRAY_SECONDS: float

class Steps:
    running: dict[str, asyncio.Task[None]]
    finished: list[dict[str, Any]]
    strays: dict[asyncio.Task[None], str]
    block: str | None
    is_draining: bool
    has_skipped: bool
    def __init__(self, run: Leased, threads: futures.Executor, changed: Callable[[], None], clock: Callable[[], datetime], caller: Caller | None = None) -> None: ...
    def start(self, operation: Operation[Any], step: Step, entry: Entry | None) -> None: ...
    def recorded(self, ops: list[dict[str, Any]]) -> None: ...
    def cancel(self) -> None: ...
    async def strays_have_ended(self) -> bool: ...
    def stray_reason(self) -> str: ...

def was_begun(entry: Entry | None) -> bool: ...

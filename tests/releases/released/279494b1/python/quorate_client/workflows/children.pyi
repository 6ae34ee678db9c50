from ..durable.kinds import path_of as path_of
from ..durable.large import read_journal as read_journal
from ..durable.types import Entry as Entry
from ..durable.values import time_of as time_of
from ..errors import ConflictError as ConflictError, NotFoundError as NotFoundError, Retry as Retry, VersionMismatchError as VersionMismatchError
from ..transport.http import Caller as Caller
from .markers import CHILDREN as CHILDREN
from _typeshed import Incomplete
from collections.abc import Callable, Collection
from dataclasses import dataclass
from datetime import datetime as datetime

GRACE_SECONDS: float
STOP_SECONDS: float
CREATION_SECONDS: float
POLLS: Incomplete
PAUSE_MAX: float

@dataclass(frozen=True)
class Children:
    caller: Caller
    kind: str
    key: str
    names: Collection[str]
    clock: Callable[[], datetime]
    lease: float
    async def have_stopped(self) -> None: ...

from ..transport.http import Caller as Caller, blocking as blocking
from ..types import Page as Page
from ..values.spans import time_text as time_text
from _typeshed import Incomplete
from collections.abc import Iterable
from datetime import datetime
from typing import Literal, overload
from typing_extensions import NotRequired, TypedDict, Unpack

ROUTE: str
PAIRS: Incomplete
ErasureStatus: Incomplete

class Subject(TypedDict, total=False):
    customer_id: str
    email: str
    documents: Iterable[tuple[str, str]]
    tasks: Iterable[str]
    workflows: Iterable[tuple[str, str]]
    actors: Iterable[tuple[str, str]]
    entities: Iterable[tuple[str, str]]

class AcceptedErasure(TypedDict):
    id: str
    status: ErasureStatus

class WaitingEntity(TypedDict):
    type: str
    id: str
    reason: str

class AffectedEntity(TypedDict):
    type: str
    id: str
    action: Literal['redact', 'erase', 'wait']
    reason: NotRequired[str]
    customer_id: NotRequired[str]

class Erasure(TypedDict):
    id: str
    status: ErasureStatus
    redacted: int
    erased: int
    waiting_for: list[WaitingEntity]
    created_at: str
    done_at: str | None
    gone_from_disks_by: str | None
    gone_from_backups_by: str | None

class Erasures:
    def __init__(self, caller: Caller) -> None: ...
    @overload
    async def create(self, *, dry_run: Literal[False] = False, idempotency_key: str | None = None, **subject: Unpack[Subject]) -> AcceptedErasure: ...
    @overload
    async def create(self, *, dry_run: Literal[True], **subject: Unpack[Subject]) -> Page[AffectedEntity]: ...
    async def get(self, erasure_id: str) -> Erasure: ...
    async def list(self, *, since: datetime | None = None, limit: int = 20, starting_after: str | None = None) -> Page[Erasure]: ...

class BlockingErasures:
    create: Incomplete
    get: Incomplete
    list: Incomplete
    def __init__(self, erasures: Erasures) -> None: ...

def members(subject: Subject) -> dict[str, object]: ...
def named(member: str, item: object) -> dict[str, object]: ...

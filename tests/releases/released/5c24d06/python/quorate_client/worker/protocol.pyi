from ..errors import ConflictError as ConflictError
from ..http import Caller as Caller, encode as encode
from ..spans import span_text as span_text
from ..types import LeasedTask as LeasedTask, TaskInfo as TaskInfo
from .leased import Leased as Leased
from _typeshed import Incomplete
from typing import TypedDict
from typing_extensions import NotRequired

ERROR_BYTES_MAX: Incomplete

class Completed(TypedDict):
    id: str
    status: NotRequired[str]
    code: NotRequired[str]
    detail: NotRequired[str]

class Protocol:
    lease_seconds: Incomplete
    def __init__(self, caller: Caller, worker: str, lease: float) -> None: ...
    async def lease(self, queue: str, *, max_tasks: int, wait: float) -> list[Leased]: ...
    async def complete(self, queue: str, results: list[bytes]) -> list[Completed]: ...
    async def fail(self, task: Leased, error: str, *, retry: bool, after: float | None = None) -> TaskInfo: ...
    async def release(self, task: Leased) -> None: ...
    async def extend(self, task: Leased) -> None: ...

def completion(task: Leased, result: bytes) -> bytes: ...

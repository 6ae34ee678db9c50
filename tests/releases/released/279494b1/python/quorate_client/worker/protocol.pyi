from ..errors import ConflictError as ConflictError, NotFoundError as NotFoundError, QuorateError as QuorateError
from ..transport.http import Caller as Caller, decode as decode, encode as encode
from ..types import LeasedTask as LeasedTask, TaskInfo as TaskInfo
from ..values.spans import span_text as span_text, time_left as time_left
from .leased import Leased as Leased
from .runs.protocol import HAND_BACK_SECONDS as HAND_BACK_SECONDS, RunProtocol as RunProtocol
from _typeshed import Incomplete
from typing import TypedDict
from typing_extensions import NotRequired

ERROR_BYTES_MAX: Incomplete
REASON_BYTES_MAX: int
HOLD_SECONDS: float
HOOKS_SECONDS: float

class Completed(TypedDict):
    id: str
    status: NotRequired[str]
    code: NotRequired[str]
    detail: NotRequired[str]

class Protocol:
    lease_seconds: Incomplete
    runs: Incomplete
    def __init__(self, caller: Caller, worker: str, lease: float) -> None: ...
    async def lease(self, queue: str, *, max_tasks: int, wait: float, suffix: str = '') -> list[Leased]: ...
    async def complete(self, queue: str, results: list[bytes]) -> list[Completed]: ...
    async def fail(self, task: Leased, error: str, *, retry: bool, after: float | None = None) -> TaskInfo: ...
    async def release(self, task: Leased) -> None: ...
    async def hand_back(self, task: Leased, reason: str) -> None: ...
    async def extend(self, task: Leased) -> None: ...
    async def set_hooks(self, task: Leased, names: dict[str, list[str]]) -> None: ...

def completion(task: Leased, result: bytes) -> bytes: ...

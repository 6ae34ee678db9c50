from ..transport.batches import fitting as fitting
from ..transport.http import Caller as Caller, decode as decode, encode as encode, fresh_key as fresh_key
from ..types import TaskInfo as TaskInfo
from ..values.envelopes import sealed_call as sealed_call
from collections.abc import Iterable, Sequence

PREFIXES_MAX: int

async def enqueue(caller: Caller, task: bytes, key: str | None = None, *, queue: str = '') -> TaskInfo: ...
async def enqueue_batch(caller: Caller, tasks: Sequence[bytes], key: str | None = None, *, queue: str = '') -> list[TaskInfo]: ...
async def enqueue_all(caller: Caller, tasks: Iterable[bytes], key: str | None) -> list[TaskInfo]: ...

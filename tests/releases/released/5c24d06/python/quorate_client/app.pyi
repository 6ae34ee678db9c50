import ssl
from .batches import Batches as Batches
from .blocking import Blocking as Blocking
from .enqueue import enqueue as enqueue, enqueue_all as enqueue_all, enqueue_batch as enqueue_batch
from .http import AsyncIO as AsyncIO, BlockingIO as BlockingIO, Caller as Caller, run_blocking as run_blocking
from .options import TaskOptions as TaskOptions, check as check
from .resources import Documents as Documents, Queues as Queues, Schedules as Schedules, Tasks as Tasks
from .retries import Nodes as Nodes
from .schedule import Schedule as Schedule
from .shop import Inventory as Inventory, Orders as Orders, Payments as Payments
from .spans import Span as Span, per_second as per_second, seconds as seconds
from .task import AsyncResult as AsyncResult, Signature as Signature, Task as Task, encode_all as encode_all, has_loop as has_loop
from .types import TaskInfo as TaskInfo
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine as Coroutine, Iterable, Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from typing import Any, Literal, ParamSpec, Protocol, TypeVar, overload
from typing_extensions import Unpack

P = ParamSpec('P')
R = TypeVar('R')
C = TypeVar('C')

class TaskDecorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...

class Quorate:
    nodes: Incomplete
    token: Incomplete
    caller: Incomplete
    orders: Incomplete
    payments: Incomplete
    inventory: Incomplete
    tasks: Incomplete
    queues: Incomplete
    schedules: Incomplete
    documents: Incomplete
    functions: dict[str, Task[..., Any, Any]]
    rates: dict[str, float]
    declared_schedules: dict[str, Schedule]
    def __init__(self, nodes: str | Sequence[str] | None = None, *, token: str | None = None, timeout: float = 30.0, verify: ssl.SSLContext | bool = True) -> None: ...
    @cached_property
    def sync(self) -> Blocking: ...
    async def close(self) -> None: ...
    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(self, *, name: str | None = None, rate: str | float | None = None, retry_for: tuple[type[Exception], ...] = ..., timeout: Span | None = None, **options: Unpack[TaskOptions]) -> TaskDecorator: ...
    def every(self, schedule: str | timedelta, *, timezone: str | None = None, missed: Literal['skip', 'once', 'all'] | None = None, name: str | None = None, **options: Unpack[TaskOptions]) -> TaskDecorator: ...
    def declared_queues(self) -> set[str]: ...
    def enqueue(self, signature: Signature[R]) -> AsyncResult[R]: ...
    async def enqueue_all(self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None) -> list[AsyncResult[R]]: ...
    def send_task(self, name: str, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Unpack[TaskOptions]) -> AsyncResult[Any]: ...
    def result(self, task_id: str) -> AsyncResult[Any]: ...

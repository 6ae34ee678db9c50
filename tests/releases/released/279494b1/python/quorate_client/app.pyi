import ssl
from .actors.actor import Actor as Actor
from .actors.actor_class import ActorDef as ActorDef
from .api.collection import Collection as Collection, Indexes as Indexes
from .api.erasures import Erasures as Erasures
from .api.feed import Feed as Feed, Include as Include
from .api.plain_calls import also_blocking as also_blocking
from .api.resources import Documents as Documents, Queues as Queues, Schedules as Schedules, Tasks as Tasks
from .api.shop import Inventory as Inventory, Orders as Orders, Payments as Payments
from .blocking import Blocking as Blocking
from .consumer import Consumer as Consumer, Handler as Handler, Start as Start
from .current import framework as framework
from .current.hooks import Hook as Hook, Hooks as Hooks
from .current.running import refuse_in_workflow as refuse_in_workflow
from .durable import turns as turns
from .durable.kinds import Kind as Kind
from .durable.lists import Runs as Runs
from .tasks import limits as limits
from .tasks.enqueue import enqueue_batch as enqueue_batch, enqueue_call as enqueue_call, enqueue_calls as enqueue_calls
from .tasks.names import check_unambiguous as check_unambiguous, default_name as default_name, find as find
from .tasks.options import TaskOptions as TaskOptions, check as check, new_task as new_task, resolve as resolve
from .tasks.schedule import Schedule as Schedule
from .tasks.task import AsyncResult as AsyncResult, Signature as Signature, Task as Task, encode_all as encode_all, send_or_defer as send_or_defer
from .transport.batches import Batches as Batches
from .transport.http import AsyncIO as AsyncIO, BlockingIO as BlockingIO, Caller as Caller, run_blocking as run_blocking
from .transport.retries import Nodes as Nodes
from .transport.trust import trust_for as trust_for
from .types import TaskInfo as TaskInfo
from .values.envelopes import BlockingCodec as BlockingCodec, ValueCodec as ValueCodec
from .values.keys import resource_name as resource_name
from .values.spans import Span as Span, per_second as per_second, seconds as seconds
from .workflows.context import Workflow as Workflow
from .workflows.definition import WorkflowDecorator as WorkflowDecorator, WorkflowDef as WorkflowDef
from .workflows.scheduled import starter_of as starter_of
from _typeshed import Incomplete
from collections.abc import Callable, Coroutine as Coroutine, Iterable, Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from typing import Any, Concatenate, Literal, ParamSpec, Protocol, TypeVar, overload
from typing_extensions import Unpack

P = ParamSpec('P')
R = TypeVar('R')
C = TypeVar('C')
A = TypeVar('A', bound=Actor[Any])
F = TypeVar('F', bound=Callable[..., Any])

class TaskDecorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...

class ScheduleDecorator(Protocol):
    @overload
    def __call__(self, function: WorkflowDef[P, R], /) -> WorkflowDef[P, R]: ...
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
    feed: Incomplete
    consumers: dict[str, Consumer]
    erasures: Incomplete
    runs: Incomplete
    kinds: dict[str, Kind]
    functions: dict[str, Task[..., Any, Any]]
    rates: dict[str, float]
    declared_schedules: dict[str, Schedule]
    further_queues: set[str]
    hooks: Incomplete
    def __init__(self, nodes: str | Sequence[str] | None = None, *, token: str | None = None, timeout: float = 30.0, verify: ssl.SSLContext | bool = True, codec: ValueCodec | None = None) -> None: ...
    @cached_property
    def sync(self) -> Blocking: ...
    async def close(self) -> None: ...
    def collection(self, name: str, *, indexes: Indexes = ()) -> Collection: ...
    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(self, *, name: str | None = None, rate: str | float | None = None, retry_for: tuple[type[Exception], ...] = ..., timeout: Span | None = None, isolated: bool | None = None, **options: Unpack[TaskOptions]) -> TaskDecorator: ...
    def before_task(self, hook: F) -> F: ...
    def after_task(self, hook: F) -> F: ...
    def every(self, schedule: str | timedelta, *, timezone: str | None = None, missed: Literal['skip', 'once', 'all'] | None = None, name: str | None = None, **options: Unpack[TaskOptions]) -> ScheduleDecorator: ...
    def consumer(self, name: str, *, types: Sequence[str] = (), start: Start = 'snapshot', include: Sequence[Include] = ('state',), limit: int = 100, queue: str | None = None, timeout: Span | None = None) -> Callable[[Handler], Handler]: ...
    def declared_queues(self) -> set[str]: ...
    @overload
    def workflow(self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /) -> WorkflowDef[P, R]: ...
    @overload
    def workflow(self, *, name: str | None = None, version: int = 1, deadline: Span | None = None, lanes: int = 1) -> WorkflowDecorator: ...
    @overload
    def actor(self, cls: type[A], /) -> type[A]: ...
    @overload
    def actor(self, *, name: str | None = None, version: int = 1, expires: Span | None = None, retries: int = 9, lanes: int = 1) -> Callable[[type[A]], type[A]]: ...
    def enqueue(self, signature: Signature[R]) -> AsyncResult[R]: ...
    async def enqueue_all(self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None) -> list[AsyncResult[R]]: ...
    def send_task(self, name: str, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Unpack[TaskOptions]) -> AsyncResult[Any]: ...
    def result(self, task_id: str) -> AsyncResult[Any]: ...

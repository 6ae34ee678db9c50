from .api.collection import BlockingCollection as BlockingCollection, Collection as Collection, Indexes as Indexes
from .api.erasures import BlockingErasures as BlockingErasures, Erasures as Erasures
from .api.feed import BlockingFeed as BlockingFeed, Feed as Feed
from .api.resources import Documents as Documents, Queues as Queues, Schedules as Schedules, Tasks as Tasks
from .api.shop import Inventory as Inventory, Orders as Orders, Payments as Payments
from .durable.lists import BlockingRuns as BlockingRuns, Runs as Runs
from .durable.turns import enqueue_with_turn as enqueue_with_turn
from .tasks.enqueue import enqueue_calls as enqueue_calls
from .tasks.result import ResultApp as ResultApp
from .tasks.task import AsyncResult as AsyncResult, Signature as Signature, encode_all as encode_all, send_or_defer as send_or_defer
from .transport.http import Caller as Caller, blocking as blocking, run_blocking as run_blocking
from _typeshed import Incomplete
from collections.abc import Iterable
from typing import TypeVar

R = TypeVar('R')

class Blocking:
    caller: Incomplete
    orders: Incomplete
    payments: Incomplete
    inventory: Incomplete
    tasks: Incomplete
    queues: Incomplete
    runs: Incomplete
    schedules: Incomplete
    documents: Incomplete
    feed: Incomplete
    erasures: Incomplete
    def __init__(self, app: ResultApp, caller: Caller) -> None: ...
    def collection(self, name: str, *, indexes: Indexes = ()) -> BlockingCollection: ...
    def enqueue_all(self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None) -> list[AsyncResult[R]]: ...
    def close(self) -> None: ...

class BlockingOrders:
    place: Incomplete
    get: Incomplete
    list: Incomplete
    events: Incomplete
    cancel: Incomplete
    fulfill: Incomplete
    correct_tracking: Incomplete
    take_back: Incomplete
    refund: Incomplete
    update: Incomplete
    def __init__(self, orders: Orders) -> None: ...

class BlockingPayments:
    create: Incomplete
    get: Incomplete
    capture: Incomplete
    void: Incomplete
    refund: Incomplete
    def __init__(self, payments: Payments) -> None: ...

class BlockingInventory:
    get: Incomplete
    list: Incomplete
    put: Incomplete
    update: Incomplete
    import_table: Incomplete
    adjust: Incomplete
    reserve: Incomplete
    reservation: Incomplete
    commit: Incomplete
    release: Incomplete
    extend: Incomplete
    def __init__(self, inventory: Inventory) -> None: ...

class BlockingTasks:
    get: Incomplete
    list: Incomplete
    cancel: Incomplete
    retry: Incomplete
    delete: Incomplete
    def __init__(self, tasks: Tasks) -> None: ...

class BlockingQueues:
    get: Incomplete
    list: Incomplete
    purge: Incomplete
    retry_failed: Incomplete
    configure: Incomplete
    def __init__(self, queues: Queues) -> None: ...

class BlockingSchedules:
    put: Incomplete
    get: Incomplete
    list: Incomplete
    delete: Incomplete
    pause: Incomplete
    resume: Incomplete
    trigger: Incomplete
    def __init__(self, schedules: Schedules) -> None: ...

class BlockingDocuments:
    get: Incomplete
    get_with_version: Incomplete
    put: Incomplete
    put_many: Incomplete
    patch: Incomplete
    json_patch: Incomplete
    delete: Incomplete
    list: Incomplete
    def __init__(self, documents: Documents) -> None: ...

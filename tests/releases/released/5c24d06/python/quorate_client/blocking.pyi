from .app import Quorate as Quorate
from .enqueue import enqueue_all as enqueue_all
from .http import Caller as Caller, blocking as blocking, run_blocking as run_blocking
from .resources import Documents as Documents, Queues as Queues, Schedules as Schedules, Tasks as Tasks
from .shop import Inventory as Inventory, Orders as Orders, Payments as Payments
from .task import AsyncResult as AsyncResult, Signature as Signature, encode_all as encode_all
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
    schedules: Incomplete
    documents: Incomplete
    def __init__(self, app: Quorate, caller: Caller) -> None: ...
    def enqueue_all(self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None) -> list[AsyncResult[R]]: ...
    def close(self) -> None: ...

class BlockingOrders:
    place: Incomplete
    get: Incomplete
    list: Incomplete
    events: Incomplete
    cancel: Incomplete
    fulfill: Incomplete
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
    def __init__(self, tasks: Tasks) -> None: ...

class BlockingQueues:
    get: Incomplete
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
    patch: Incomplete
    delete: Incomplete
    list: Incomplete
    def __init__(self, documents: Documents) -> None: ...

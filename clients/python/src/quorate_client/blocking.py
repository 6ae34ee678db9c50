"""The API for code without an event loop. `blocking` keeps the signatures and the documentation of the methods."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

from .api.collection import BlockingCollection, Collection, Indexes
from .api.erasures import BlockingErasures, Erasures
from .api.feed import BlockingFeed, Feed
from .api.resources import Documents, Queues, Schedules, Tasks
from .api.shop import Inventory, Orders, Payments
from .durable.lists import BlockingRuns, Runs
from .durable.turns import enqueue_with_turn
from .tasks.enqueue import enqueue_all
from .tasks.result import AsyncResult, ResultApp
from .tasks.task import Signature, encode_all, send_or_defer
from .transport.http import Caller, blocking, run_blocking

R = TypeVar("R")


class Blocking:
    def __init__(self, app: ResultApp, caller: Caller) -> None:
        self._app = app
        self.caller = caller
        self.orders = BlockingOrders(Orders(caller))
        self.payments = BlockingPayments(Payments(caller))
        self.inventory = BlockingInventory(Inventory(caller))
        self.tasks = BlockingTasks(Tasks(caller))
        self.queues = BlockingQueues(Queues(caller))
        self.runs = BlockingRuns(Runs(caller))
        self.schedules = BlockingSchedules(Schedules(caller))
        self.documents = BlockingDocuments(Documents(caller))
        self.feed = BlockingFeed(Feed(caller))
        self.erasures = BlockingErasures(Erasures(caller))

    def collection(self, name: str, *, indexes: Indexes = ()) -> BlockingCollection:
        """The documents of a collection, with queries."""
        return BlockingCollection(Collection(self.caller, name, indexes))

    def enqueue_all(
        self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None
    ) -> list[AsyncResult[R]]:
        """Sends many tasks with few requests."""
        calls = list(signatures)
        tasks = encode_all(calls, traced=not idempotency_key)
        results: list[AsyncResult[R]] = [AsyncResult(self._app, None, parameters=call.parameters) for call in calls]
        if enqueue_with_turn(self._app, calls, idempotency_key):
            return results

        def send() -> None:
            sent = run_blocking(enqueue_all(self.caller, tasks, idempotency_key))
            for result, task in zip(results, sent, strict=True):
                result._id = task["id"]

        on_commit = any(call.options.get("on_commit", True) for call in calls)
        send_or_defer(send, tasks, on_commit=on_commit, has_codec=self.caller.codec is not None)
        return results

    def close(self) -> None:
        """Closes the connections."""
        run_blocking(self.caller.io.close())


class BlockingOrders:
    def __init__(self, orders: Orders) -> None:
        self.place = blocking(orders.place)
        self.get = blocking(orders.get)
        self.list = blocking(orders.list)
        self.events = blocking(orders.events)
        self.cancel = blocking(orders.cancel)
        self.resolve = blocking(orders.resolve)
        self.record_payment = blocking(orders.record_payment)
        self.undo_payment = blocking(orders.undo_payment)
        self.credit = blocking(orders.credit)
        self.fulfill = blocking(orders.fulfill)
        self.correct_tracking = blocking(orders.correct_tracking)
        self.undo_fulfillment = blocking(orders.undo_fulfillment)
        self.take_back = blocking(orders.take_back)
        self.refund = blocking(orders.refund)
        self.update = blocking(orders.update)


class BlockingPayments:
    def __init__(self, payments: Payments) -> None:
        self.create = blocking(payments.create)
        self.get = blocking(payments.get)
        self.capture = blocking(payments.capture)
        self.void = blocking(payments.void)
        self.refund = blocking(payments.refund)


class BlockingInventory:
    def __init__(self, inventory: Inventory) -> None:
        self.get = blocking(inventory.get)
        self.list = blocking(inventory.list)
        self.put = blocking(inventory.put)
        self.update = blocking(inventory.update)
        self.delete = blocking(inventory.delete)
        self.import_table = blocking(inventory.import_table)
        self.adjust = blocking(inventory.adjust)
        self.reserve = blocking(inventory.reserve)
        self.reservation = blocking(inventory.reservation)
        self.update_reservation = blocking(inventory.update_reservation)
        self.commit = blocking(inventory.commit)
        self.release = blocking(inventory.release)
        self.extend = blocking(inventory.extend)


class BlockingTasks:
    def __init__(self, tasks: Tasks) -> None:
        self.get = blocking(tasks.get)
        self.list = blocking(tasks.list)
        self.cancel = blocking(tasks.cancel)
        self.retry = blocking(tasks.retry)
        self.delete = blocking(tasks.delete)


class BlockingQueues:
    def __init__(self, queues: Queues) -> None:
        self.get = blocking(queues.get)
        self.list = blocking(queues.list)
        self.purge = blocking(queues.purge)
        self.retry_failed = blocking(queues.retry_failed)
        self.configure = blocking(queues.configure)


class BlockingSchedules:
    def __init__(self, schedules: Schedules) -> None:
        self.put = blocking(schedules.put)
        self.get = blocking(schedules.get)
        self.list = blocking(schedules.list)
        self.delete = blocking(schedules.delete)
        self.pause = blocking(schedules.pause)
        self.resume = blocking(schedules.resume)
        self.trigger = blocking(schedules.trigger)


class BlockingDocuments:
    def __init__(self, documents: Documents) -> None:
        self.get = blocking(documents.get)
        self.get_with_version = blocking(documents.get_with_version)
        self.put = blocking(documents.put)
        self.put_many = blocking(documents.put_many)
        self.patch = blocking(documents.patch)
        self.json_patch = blocking(documents.json_patch)
        self.delete = blocking(documents.delete)
        self.list = blocking(documents.list)

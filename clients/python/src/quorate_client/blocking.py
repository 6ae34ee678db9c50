"""The resources of the API, which `app` and `app.sync` both have, and the rest of `app.sync`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Generic, TypeVar

from .api.collection import Collection, Indexes
from .api.erasures import Erasures
from .api.feed import Feed
from .api.modes import Blocks, M
from .api.resources import Documents, Queues, Schedules, Tasks
from .api.shop import Inventory, Orders, Payments
from .durable.lists import Runs
from .durable.turns import enqueue_with_turn
from .tasks.enqueue import enqueue_all
from .tasks.result import AsyncResult, ResultApp
from .tasks.task import Signature, encode_all, send_or_defer
from .transport.http import Caller, run_blocking

R = TypeVar("R")


class Resources(Generic[M]):
    def __init__(self, caller: Caller, mode: M) -> None:
        self.caller = caller
        self._mode: M = mode
        self.orders: Orders[M] = Orders(caller, mode)
        self.payments: Payments[M] = Payments(caller, mode)
        self.inventory: Inventory[M] = Inventory(caller, mode)
        self.tasks: Tasks[M] = Tasks(caller, mode)
        self.queues: Queues[M] = Queues(caller, mode)
        self.runs: Runs[M] = Runs(caller, mode)
        self.schedules: Schedules[M] = Schedules(caller, mode)
        self.documents: Documents[M] = Documents(caller, mode)
        self.feed: Feed[M] = Feed(caller, mode)
        self.erasures: Erasures[M] = Erasures(caller, mode)

    def collection(self, name: str, *, indexes: Indexes = ()) -> Collection[M]:
        """The documents of a collection, with queries: `app.collection("users", indexes=[["status", "total"]])`."""
        return Collection(self.caller, name, indexes, self._mode)


class Blocking(Resources[Blocks]):
    """The API for code without an event loop."""

    def __init__(self, app: ResultApp, caller: Caller) -> None:
        super().__init__(caller, Blocks())
        self._app = app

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

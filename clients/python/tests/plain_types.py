"""Checked by mypy and pyright, and never run: code without an event loop needs no cast and no `await`."""

import asyncio

from typing_extensions import assert_type

from quorate_client import Actor, Handle, Quorate, Workflow
from quorate_client.types import QueueInfo, TaskInfo

app = Quorate()


@app.every("15m", timeout=60, retry_for=(OSError,), isolated=True, rate="1/s", unique_key="prices")
def refresh_prices() -> int:
    return 0


@app.workflow
async def ship(ctx: Workflow, order_id: str) -> str:
    return order_id


@app.actor
class Counter(Actor[int]):
    def add(self, amount: int) -> int:
        return amount


def tasks(task_id: str) -> TaskInfo:
    app.tasks.cancel(task_id)
    app.queues.purge("mail")
    app.schedules.delete("report")
    app.tasks.cancel(7)  # type: ignore[arg-type]
    for task in app.tasks.list(queue="mail")["data"]:
        print(task["id"], app.tasks.get(task_id)["status"] == "failed")
    count: int = refresh_prices.delay().get(timeout=10)
    print(count + refresh_prices.delay().get() * 2)
    assert_type(app.sync.tasks.get(task_id), TaskInfo)
    return app.tasks.get(task_id)


def documents() -> int:
    app.orders.cancel("ord_1")
    app.enqueue_all([refresh_prices.s()])
    app.collection("users").delete("ada")
    return app.documents.put("users", "ada", {})


def runs() -> str:
    run = ship.start("ord_1", key="ord_1")
    run.signal("picked")
    print(run.get(timeout=10).upper(), run.info()["status"])
    handle: Handle[str] = ship.start("ord_2")
    handle.cancel()
    handle.get()
    Counter.ref("visits").send(Counter.add, 1)
    print(Counter.ref("visits").call(Counter.add, 1) + 1, Counter.ref("visits").state() > 0)
    return handle.get()


async def awaited_calls_keep_their_types(task_id: str) -> None:
    assert_type(await app.tasks.cancel(task_id), TaskInfo)
    assert_type(await app.queues.configure("mail", paused=True), QueueInfo)
    assert_type(await ship.handle("ord_1").get(), str)
    label, task = await asyncio.gather(ship.handle("a").get(), asyncio.create_task(app.tasks.get(task_id)))
    print(label.upper(), task["status"], await asyncio.wait_for(refresh_prices.delay().get(), 10) + 1)

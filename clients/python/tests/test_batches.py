"""Requests that are combined."""

import asyncio
from types import SimpleNamespace

from quorate_client.transport.batches import ITEMS_MAX, Batches
from quorate_client.worker import reports
from quorate_client.worker.functions import Succeeded
from quorate_client.worker.leased import Holdings, Leased


async def test_callers_that_were_just_answered_share_the_next_request() -> None:
    sizes: list[int] = []

    async def send(queue: str, items: list[bytes]) -> list[bytes]:
        sizes.append(len(items))
        await asyncio.sleep(0)
        return items

    batches = Batches(send)

    async def caller(item: bytes) -> None:
        for _ in range(3):
            assert await batches.add("mail", item) == item

    await asyncio.gather(*(caller(b"%d" % number) for number in range(ITEMS_MAX + 10)))
    assert sizes == [ITEMS_MAX, ITEMS_MAX, ITEMS_MAX, 30]


async def test_the_results_of_one_lease_share_a_request(monkeypatch):
    monkeypatch.setattr(reports, "GATHER_SECONDS", 600)
    requests = asyncio.Queue()

    async def complete(queue, results):
        requests.put_nowait(len(results))
        return [{"id": "any"} for _ in results]

    sender = reports.Reports(SimpleNamespace(complete=complete), Holdings(4), SimpleNamespace(done=0))
    tasks = [Leased(f"tsk_{number}", "mail", None, 1, f"{number}", 0.0) for number in range(3)]
    sender.expect(tasks)
    for task in tasks:
        sender.report(task, Succeeded(b"null"))
        await asyncio.sleep(0)
    assert await asyncio.wait_for(requests.get(), 30) == 3

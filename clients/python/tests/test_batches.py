"""Requests that are combined."""

import asyncio

from quorate_client.batches import ITEMS_MAX, Batches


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

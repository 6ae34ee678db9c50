"""`Batches` combines small requests that a program makes at about the same time."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Generic, TypeVar
from weakref import WeakKeyDictionary

from ..errors import InvalidRequestError, QuorateError

Answer = TypeVar("Answer")

ITEMS_MAX = 250
"""The API takes 1,000, but larger requests are not faster, and may take too long on a busy cluster."""

BYTES_MAX = 512 * 1024

ROUNDS_TO_JOIN = 10
"""Rounds of the event loop between two shared requests. A workflow needs several to commit its next step."""


def fitting(items: Sequence[bytes]) -> int:
    """The number of items that fit into one request."""
    size = 0
    for count, item in enumerate(items[:ITEMS_MAX]):
        size += len(item)
        if size > BYTES_MAX and count:
            return count
    return min(len(items), ITEMS_MAX)


class Batches(Generic[Answer]):
    """Sends items in batches, each batch to one queue.

    There is one request at a time for each queue. Items that are added meanwhile go into the next one, so a single item
    never waits for others. Queues do not share requests, because another queue may be unavailable.
    """

    def __init__(self, send: Callable[[str, list[bytes]], Awaitable[Sequence[Answer | QuorateError]]]) -> None:
        """`send` gets a queue and items, and returns one answer or error for each item. It raises
        `InvalidRequestError` if none had an effect."""
        self._send = send
        self._loops: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, Waiting[Answer]]] = WeakKeyDictionary()
        self._senders: set[asyncio.Task[None]] = set()

    def add(self, queue: str, item: bytes) -> asyncio.Future[Answer]:
        """Adds an item, encoded as JSON. The future gets its answer."""
        return self.add_in(asyncio.get_running_loop(), queue, item)

    def add_in(self, loop: asyncio.AbstractEventLoop, queue: str, item: bytes) -> asyncio.Future[Answer]:
        """Like `add`, for a caller that knows the running loop. Before Python 3.12, asking for it is a system call."""
        queues = self._loops.setdefault(loop, {})
        answer: asyncio.Future[Answer] = loop.create_future()
        if queue in queues:
            queues[queue].append((item, answer))
        else:
            queues[queue] = [(item, answer)]
            sender = loop.create_task(self._send_all(queues, queue))
            self._senders.add(sender)
            sender.add_done_callback(self._senders.discard)
        return answer

    async def _send_all(self, queues: dict[str, Waiting[Answer]], queue: str) -> None:
        batch: Waiting[Answer] = []
        try:
            while waiting := queues[queue]:
                count = fitting([item for item, _ in waiting])
                batch, queues[queue] = waiting[:count], waiting[count:]
                await self._send_batch(queue, batch)
                # Let the callers that were just answered add their next items, or they miss the next request.
                for _ in range(ROUNDS_TO_JOIN if len(batch) > 1 else 1):
                    await asyncio.sleep(0)
        finally:
            # All have their answers, unless the event loop is closing.
            for _, answer in batch + queues.pop(queue):
                answer.cancel()

    async def _send_batch(self, queue: str, batch: Waiting[Answer]) -> None:
        try:
            answers = await self._send(queue, [item for item, _ in batch])
        except QuorateError as error:
            if isinstance(error, InvalidRequestError) and len(batch) > 1:
                # Find out which one is invalid.
                for one in batch:
                    await self._send_batch(queue, [one])
                return
            for _, answer in batch:
                if not answer.done():
                    answer.set_exception(error)
        else:
            for (_, answer), value in zip(batch, answers, strict=True):
                if answer.done():
                    continue
                if isinstance(value, QuorateError):
                    answer.set_exception(value)
                else:
                    answer.set_result(value)


Waiting = list[tuple[bytes, "asyncio.Future[Answer]"]]

import asyncio
from ..errors import InvalidRequestError as InvalidRequestError, QuorateError as QuorateError
from _typeshed import Incomplete
from collections.abc import Awaitable as Awaitable, Callable, Sequence
from typing import Generic, TypeVar

Answer = TypeVar('Answer')
ITEMS_MAX: int
BYTES_MAX: Incomplete
ROUNDS_TO_JOIN: int

def fitting(items: Sequence[bytes]) -> int: ...

class Batches(Generic[Answer]):
    def __init__(self, send: Callable[[str, list[bytes]], Awaitable[list[Answer]]]) -> None: ...
    def add(self, queue: str, item: bytes) -> asyncio.Future[Answer]: ...
    def add_in(self, loop: asyncio.AbstractEventLoop, queue: str, item: bytes) -> asyncio.Future[Answer]: ...

Waiting: Incomplete

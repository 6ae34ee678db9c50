import asyncio
from .errors import Cancelled as Cancelled
from .journal import Identity as Identity
from .steps import Step as Step
from .types import Entry as Entry
from _typeshed import Incomplete
from collections.abc import Callable, Generator
from typing import Any, Generic, TypeVar

T = TypeVar('T')

class Closed(asyncio.CancelledError): ...

class Operation(Generic[T]):
    identity: Incomplete
    name: Incomplete
    work: Incomplete
    outcome: Entry | None
    is_awaited: bool
    def __init__(self, identity: Identity, work: Step | dict[str, Any], read: Callable[[Entry], T]) -> None: ...
    def op(self, **fields: Any) -> dict[str, Any]: ...
    def resolve(self, outcome: Entry) -> None: ...
    def close(self) -> None: ...
    async def ended(self) -> Entry: ...
    def __await__(self) -> Generator[Any, None, T]: ...

import typing
from ..durable.errors import NOT_STORED as NOT_STORED
from ..errors import InvalidRequestError as InvalidRequestError, QuorateError as QuorateError
from ..transport.batches import Batches as Batches
from .functions import Failed as Failed, HandedBack as HandedBack, Outcome as Outcome, Succeeded as Succeeded
from .leased import Holdings as Holdings, Leased as Leased
from .protocol import Completed as Completed, Protocol as Protocol, completion as completion
from _typeshed import Incomplete

log: Incomplete
REPEAT_SECONDS: float
GATHER_SECONDS: float

class Counts(typing.Protocol):
    done: int
    failed: int

class Reports:
    def __init__(self, protocol: Protocol, holdings: Holdings, counts: Counts) -> None: ...
    def expect(self, tasks: list[Leased]) -> None: ...
    def report(self, task: Leased, outcome: Outcome) -> None: ...
    def release(self, task: Leased) -> None: ...
    async def sent(self, timeout: float) -> None: ...

def several(ids: list[str]) -> str: ...

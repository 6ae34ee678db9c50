from . import functions as functions
from ..app import Quorate as Quorate
from ..batches import Batches as Batches
from ..errors import ConflictError as ConflictError, InvalidRequestError as InvalidRequestError, NotFoundError as NotFoundError, QuorateError as QuorateError
from .functions import Failed as Failed, Succeeded as Succeeded
from .leased import Holdings as Holdings, Leased as Leased
from .protocol import Completed as Completed, Protocol as Protocol, completion as completion
from _typeshed import Incomplete
from collections.abc import Sequence

log: Incomplete
WAIT: float
REPORT_SECONDS: float

class Worker:
    app: Incomplete
    queues: Incomplete
    concurrency: Incomplete
    name: Incomplete
    grace: Incomplete
    done: int
    failed: int
    def __init__(self, app: Quorate, *, queues: Sequence[str] = (), concurrency: int = 16, name: str | None = None, lease: float = 30.0, grace: float = 25.0) -> None: ...
    def stop(self) -> None: ...
    async def run(self) -> None: ...

def several(ids: list[str]) -> str: ...

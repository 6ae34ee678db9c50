from ..errors import ConflictError as ConflictError, NotFoundError as NotFoundError, QuorateError as QuorateError
from .leased import Holdings as Holdings, Leased as Leased
from .protocol import Protocol as Protocol
from .reports import several as several
from _typeshed import Incomplete
from collections.abc import Callable

log: Incomplete

class Leases:
    def __init__(self, protocol: Protocol, holdings: Holdings, lost: Callable[[Leased], None]) -> None: ...
    async def keep(self) -> None: ...
    async def keep_in_thread(self) -> None: ...

from . import declarations as declarations, former_queues as former_queues
from ..app import Quorate as Quorate
from ..consumer import served_by as served_by
from ..errors import ApiError as ApiError, InvalidRequestError as InvalidRequestError, QuorateError as QuorateError
from ..tasks.names import find as find
from .functions import Failed as Failed, HandedBack as HandedBack, Outcome as Outcome, describe as describe
from .hook_names import HookNames as HookNames
from .leased import Holdings as Holdings, Leased as Leased
from .leases import Leases as Leases
from .protocol import Protocol as Protocol
from .reports import Reports as Reports
from .retries import DeclaredRetries as DeclaredRetries
from .runner import InProcess as InProcess, Runner as Runner
from .runs.executor import attempts_max as attempts_max, refusal as refusal
from _typeshed import Incomplete
from collections.abc import Sequence

log: Incomplete
CONCURRENCY: int
WAIT: float
BUSY_WAIT: float
REPORT_SECONDS: float
START_SECONDS: float
ANSWER_SECONDS: float
ABANDON_SECONDS: float
DECLARATIONS_SECONDS: float
UNKNOWN_PAUSE: float

class Worker:
    app: Incomplete
    kinds: Incomplete
    queues: Incomplete
    concurrency: Incomplete
    name: Incomplete
    grace: Incomplete
    done: int
    failed: int
    def __init__(self, app: Quorate, *, queues: Sequence[str] = (), concurrency: int = ..., name: str | None = None, lease: float = 30.0, grace: float = 25.0, runner: Runner | None = None) -> None: ...
    def stop(self) -> None: ...
    async def run(self) -> None: ...
    async def wait_until_idle(self, timeout: float) -> None: ...
    async def register(self) -> None: ...

from ...actors.actor_class import ActorDef as ActorDef
from ...app import Quorate as Quorate
from ...current import tracing as tracing
from ...current.running import RunningTask as RunningTask, running as running
from ...errors import QuorateError as QuorateError
from ...values.envelopes import CodecError as CodecError
from ...workflows.definition import WorkflowDef as WorkflowDef
from ..functions import Failed as Failed, Succeeded as Succeeded, describe as describe
from ..leased import Leased as Leased
from .cache import RunCache as RunCache
from .commits import Commits as Commits, Lease as Lease, LeaseLostError as LeaseLostError
from .execution import Execution as Execution
from .turn import Turn as Turn
from _typeshed import Incomplete

log: Incomplete
THREADS_MAX: int

class Executor:
    commits: Incomplete
    def __init__(self, app: Quorate, *, replays: bool = False) -> None: ...
    def drain(self) -> None: ...
    def close(self) -> None: ...
    async def run(self, run: Leased) -> Succeeded | Failed: ...

def refusal(app: Quorate, run: Leased) -> str | None: ...
def attempts_max(app: Quorate, run: Leased) -> int | None: ...

from ..current.running import running as running
from ..types import TaskInfo as TaskInfo
from _typeshed import Incomplete

log: Incomplete
PATIENCE_SECONDS: float
REPEAT_SECONDS: float

def is_in_task() -> bool: ...
def warn_if_queued(subtask: TaskInfo, since: float) -> None: ...

"""The Python client of Quorate: tasks, schedules, documents, orders and payments on a replicated cluster.

```python
app = Quorate("http://127.0.0.1:8080")

@app.task(queue="mail", retries=5, rate="20/s")
async def send_receipt(order_id: str) -> str: ...

await send_receipt.delay("ord_1")
```
"""

from .app import Quorate
from .collection import Collection
from .errors import (
    ApiError,
    ConflictError,
    InvalidRequestError,
    NodesUnreachableError,
    NotAllowedError,
    NotFoundError,
    OutcomeUnknownError,
    QuorateError,
    Retry,
    TaskCancelledError,
    TaskError,
    TaskFailedError,
    UnavailableError,
    VersionMismatchError,
)
from .feed import Change, CursorGoneError, FeedPage
from .running import RunningTask, current_task
from .runs.actor import Actor
from .runs.context import Child, Workflow
from .runs.definition import WorkflowDef
from .runs.errors import (
    ActorRejectedError,
    Cancelled,
    ChildFailedError,
    Fail,
    Reject,
    StepFailedError,
    WorkflowCancelledError,
    WorkflowFailedError,
)
from .runs.handle import Handle
from .runs.receivers import ActorMethod
from .runs.reference import ActorRef
from .runs.steps import RunningStep, current_step
from .runs.types import ChildEnd
from .task import AsyncResult, Signature, Task

__all__ = [
    "Actor",
    "ActorMethod",
    "ActorRef",
    "ActorRejectedError",
    "ApiError",
    "AsyncResult",
    "Cancelled",
    "Change",
    "Child",
    "ChildEnd",
    "ChildFailedError",
    "Collection",
    "ConflictError",
    "CursorGoneError",
    "Fail",
    "FeedPage",
    "Handle",
    "InvalidRequestError",
    "NodesUnreachableError",
    "NotAllowedError",
    "NotFoundError",
    "OutcomeUnknownError",
    "Quorate",
    "QuorateError",
    "Reject",
    "Retry",
    "RunningStep",
    "RunningTask",
    "Signature",
    "StepFailedError",
    "Task",
    "TaskCancelledError",
    "TaskError",
    "TaskFailedError",
    "UnavailableError",
    "VersionMismatchError",
    "Workflow",
    "WorkflowCancelledError",
    "WorkflowDef",
    "WorkflowFailedError",
    "current_step",
    "current_task",
]

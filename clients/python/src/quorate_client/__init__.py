"""The Python client of Quorate: tasks, schedules, documents, orders and payments on a replicated cluster.

```python
app = Quorate("http://127.0.0.1:8080")

@app.task(queue="mail", retries=5, rate="20/s")
async def send_receipt(order_id: str) -> str: ...

await send_receipt.delay("ord_1")
```
"""

from .actors.actor import Actor
from .actors.reference import ActorRef
from .api.collection import Collection, Prefix
from .api.feed import Change, CursorGoneError, FeedPage
from .app import Quorate
from .current.running import RunningTask, current_task
from .durable.errors import (
    ActorRejectedError,
    Cancelled,
    ChildFailedError,
    Fail,
    Reject,
    StepFailedError,
    WorkflowCancelledError,
    WorkflowFailedError,
)
from .durable.receivers import ActorMethod
from .durable.types import ChildEnd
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
from .tasks.result import AsyncResult
from .tasks.task import Signature, Task
from .values.envelopes import CodecError, ValueCodec
from .workflows.context import Child, Workflow
from .workflows.definition import WorkflowDef
from .workflows.handle import Handle
from .workflows.output import OutputItem
from .workflows.questions import Question
from .workflows.steps import RunningStep, current_step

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
    "CodecError",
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
    "OutputItem",
    "Prefix",
    "Question",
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
    "ValueCodec",
    "VersionMismatchError",
    "Workflow",
    "WorkflowCancelledError",
    "WorkflowDef",
    "WorkflowFailedError",
    "current_step",
    "current_task",
]

# Tracebacks and recorded errors name an exception as programs import it.
for _name in __all__:
    if isinstance(_exported := globals()[_name], type) and issubclass(_exported, BaseException):
        _exported.__module__ = __name__

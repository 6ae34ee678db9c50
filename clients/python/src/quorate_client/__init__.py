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
from .task import AsyncResult, Signature, Task

__all__ = [
    "ApiError",
    "AsyncResult",
    "Change",
    "Collection",
    "ConflictError",
    "CursorGoneError",
    "FeedPage",
    "InvalidRequestError",
    "NodesUnreachableError",
    "NotAllowedError",
    "NotFoundError",
    "OutcomeUnknownError",
    "Quorate",
    "QuorateError",
    "Retry",
    "RunningTask",
    "Signature",
    "Task",
    "TaskCancelledError",
    "TaskError",
    "TaskFailedError",
    "UnavailableError",
    "VersionMismatchError",
    "current_task",
]

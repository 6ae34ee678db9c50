from .app import Quorate as Quorate
from .errors import ApiError as ApiError, ConflictError as ConflictError, InvalidRequestError as InvalidRequestError, NodesUnreachableError as NodesUnreachableError, NotAllowedError as NotAllowedError, NotFoundError as NotFoundError, OutcomeUnknownError as OutcomeUnknownError, QuorateError as QuorateError, Retry as Retry, TaskCancelledError as TaskCancelledError, TaskError as TaskError, TaskFailedError as TaskFailedError, UnavailableError as UnavailableError, VersionMismatchError as VersionMismatchError
from .running import RunningTask as RunningTask, current_task as current_task
from .task import AsyncResult as AsyncResult, Signature as Signature, Task as Task

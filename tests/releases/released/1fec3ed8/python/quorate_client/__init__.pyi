from .app import Quorate as Quorate
from .collection import Collection as Collection
from .errors import ApiError as ApiError, ConflictError as ConflictError, InvalidRequestError as InvalidRequestError, NodesUnreachableError as NodesUnreachableError, NotAllowedError as NotAllowedError, NotFoundError as NotFoundError, OutcomeUnknownError as OutcomeUnknownError, QuorateError as QuorateError, Retry as Retry, TaskCancelledError as TaskCancelledError, TaskError as TaskError, TaskFailedError as TaskFailedError, UnavailableError as UnavailableError, VersionMismatchError as VersionMismatchError
from .feed import Change as Change, CursorGoneError as CursorGoneError, FeedPage as FeedPage
from .running import RunningTask as RunningTask, current_task as current_task
from .runs.actor import Actor as Actor
from .runs.context import Child as Child, Workflow as Workflow
from .runs.definition import WorkflowDef as WorkflowDef
from .runs.errors import ActorRejectedError as ActorRejectedError, Cancelled as Cancelled, ChildFailedError as ChildFailedError, Fail as Fail, Reject as Reject, StepFailedError as StepFailedError, WorkflowCancelledError as WorkflowCancelledError, WorkflowFailedError as WorkflowFailedError
from .runs.handle import Handle as Handle
from .runs.reference import ActorMethod as ActorMethod, ActorRef as ActorRef
from .runs.steps import RunningStep as RunningStep, current_step as current_step
from .runs.types import ChildEnd as ChildEnd
from .task import AsyncResult as AsyncResult, Signature as Signature, Task as Task

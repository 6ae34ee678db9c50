from ._moved import *
from .actors.actor import Actor as Actor
from .actors.reference import ActorRef as ActorRef
from .api.collection import Collection as Collection, Prefix as Prefix
from .api.feed import Change as Change, CursorGoneError as CursorGoneError, FeedPage as FeedPage
from .app import Quorate as Quorate
from .current.running import RunningTask as RunningTask, current_task as current_task
from .durable.errors import ActorRejectedError as ActorRejectedError, Cancelled as Cancelled, ChildFailedError as ChildFailedError, Fail as Fail, Reject as Reject, StepFailedError as StepFailedError, WorkflowCancelledError as WorkflowCancelledError, WorkflowFailedError as WorkflowFailedError
from .durable.receivers import ActorMethod as ActorMethod
from .durable.types import ChildEnd as ChildEnd
from .errors import ApiError as ApiError, ConflictError as ConflictError, InvalidRequestError as InvalidRequestError, NodesUnreachableError as NodesUnreachableError, NotAllowedError as NotAllowedError, NotFoundError as NotFoundError, OutcomeUnknownError as OutcomeUnknownError, QuorateError as QuorateError, Retry as Retry, TaskCancelledError as TaskCancelledError, TaskError as TaskError, TaskFailedError as TaskFailedError, UnavailableError as UnavailableError, VersionMismatchError as VersionMismatchError
from .tasks.task import AsyncResult as AsyncResult, Signature as Signature, Task as Task
from .values.envelopes import CodecError as CodecError, ValueCodec as ValueCodec
from .workflows.context import Child as Child, Workflow as Workflow
from .workflows.definition import WorkflowDef as WorkflowDef
from .workflows.handle import Handle as Handle
from .workflows.output import OutputItem as OutputItem
from .workflows.questions import Question as Question
from .workflows.steps import RunningStep as RunningStep, current_step as current_step

from ..types import Json as Json
from _typeshed import Incomplete
from typing import Literal
from typing_extensions import NotRequired, TypedDict

RunStatus: Incomplete

class Origin(TypedDict):
    key: str
    input: Json
    code_version: int | None

class Entry(TypedDict):
    name: str
    position: NotRequired[int]
    type: Literal['step', 'wait', 'child', 'send']
    hash: NotRequired[str]
    status: Literal['open', 'done', 'failed', 'timeout', 'cancelled']
    resolved: NotRequired[int]
    winner: NotRequired[int]
    value: NotRequired[Json]
    error: NotRequired[Json]
    attempts: int
    at: str
    started_at: NotRequired[str]
    retry_at: NotRequired[str]
    any: NotRequired[list[dict[str, str]]]
    child: NotRequired[dict[str, Json]]
    stored: NotRequired[Json]
    question: NotRequired[int]
    run: NotRequired[Origin]

class _RunInfo(TypedDict):
    id: str
    kind: str
    key: str
    status: RunStatus
    code_version: int | None
    attempts: int
    worker: NotRequired[str]
    lease_until: NotRequired[str]
    next_attempt_at: NotRequired[str]
    due_at: NotRequired[str]
    version: int
    created_at: str
    updated_at: str

class WorkflowInfo(_RunInfo):
    progress: Json
    waiting_for: list[dict[str, str]]
    input: NotRequired[Json]
    result: NotRequired[Json]
    error: NotRequired[Json]
    parent: NotRequired[dict[str, str]]
    cancel_requested: bool
    entries: int
    unread_signals: int
    priority: int
    deadline_at: NotRequired[str]
    trace_id: NotRequired[str]

class ActorInfo(_RunInfo):
    state: NotRequired[Json]
    waiting: int
    timers: list[dict[str, str]]
    last_error: NotRequired[Json]
    expires_at: NotRequired[str]

class ChildEnd(TypedDict):
    id: str
    status: Literal['succeeded', 'failed', 'cancelled']
    value: NotRequired[Json]
    error: NotRequired[Json]

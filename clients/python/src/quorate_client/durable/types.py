"""The JSON of workflows and actors as typed dicts."""

from __future__ import annotations

from typing import Literal

from typing_extensions import NotRequired, TypedDict

from ..types import Json

RunStatus = Literal["queued", "running", "waiting", "blocked", "succeeded", "failed", "cancelled"]


class Origin(TypedDict):
    """The part of a run that its function needs besides the journal."""

    key: str
    input: Json
    code_version: int | None


class Entry(TypedDict):
    """One operation in the journal of a workflow."""

    name: str
    position: NotRequired[int]
    """Its place among the operations of the workflow's main asyncio task."""
    type: Literal["step", "wait", "child", "send"]
    hash: NotRequired[str]
    status: Literal["open", "done", "failed", "timeout", "cancelled"]
    resolved: NotRequired[int]
    """Its place in the order of outcomes."""
    winner: NotRequired[int]
    value: NotRequired[Json]
    error: NotRequired[Json]
    rejected: NotRequired[bool]
    """True for a reply that rejects its question."""
    attempts: int
    at: str
    """The time of its last change."""
    started_at: NotRequired[str]
    retry_at: NotRequired[str]
    any: NotRequired[list[dict[str, str]]]
    child: NotRequired[dict[str, Json]]
    stored: NotRequired[Json]
    """Only in a worker: the envelope that `value` has come in."""
    question: NotRequired[int]
    """Only in a worker: the number of the question that a wait has taken."""
    run: NotRequired[Origin]
    """`Handle.journal` adds this to the first entry."""


class _RunInfo(TypedDict):
    id: str
    kind: str
    key: str
    status: RunStatus
    code_version: int | None
    attempts: int
    """Attempts that have failed in a row."""
    worker: NotRequired[str]
    lease_until: NotRequired[str]
    next_attempt_at: NotRequired[str]
    due_at: NotRequired[str]
    """The next time at which it goes on by itself."""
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
    """Messages that have not taken effect."""
    last_handled: NotRequired[int]
    rejected: NotRequired[list[dict[str, Json]]]
    timers: list[dict[str, str]]
    last_error: NotRequired[Json]
    expires_at: NotRequired[str]


class ChildEnd(TypedDict):
    """The argument of a method that `Actor.send(…, notify=…)` names."""

    id: str
    status: Literal["succeeded", "failed", "cancelled"]
    value: NotRequired[Json]
    error: NotRequired[Json]

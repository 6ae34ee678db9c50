"""The exceptions of workflows and actors."""

from __future__ import annotations

import json
from typing import Any, cast

from ..errors import InvalidRequestError, QuorateError, TaskCancelledError, TaskFailedError
from ..types import Json
from .types import WorkflowInfo

NOT_STORED = "the work is done, but its result cannot be stored"
"""Begins the error of such a step or task. A workflow that does not catch that error is blocked, and undoes nothing."""


class Fail(Exception):  # noqa: N818 - it asks for something, as `Retry` does
    """Ends a workflow as `failed`, after its `on_failure` functions. It fails a step or a task without a retry."""


class Cancelled(Exception):  # noqa: N818 - a workflow may catch it and go on
    """The workflow was cancelled, or has passed its deadline. One operation raises this; later ones work.

    It is an `Exception`, so that programs can clean up in `except Exception`. A loop could then catch it for ever. So a
    second exception, which `except Exception` does not catch, ends the function in two cases: somebody cancels again
    after the function has gone on, or the deadline has passed and the function comes back to an operation that it had
    reached before.
    """


class Reject(Exception):  # noqa: N818 - it is an answer
    """An actor's method raises this to refuse a message. The changes of that message are dropped."""


class _OperationError(QuorateError):
    def __init__(self, name: str, error: str) -> None:
        super().__init__(name, error)
        self.name = name
        """The name of the entry in the journal."""
        self.error = error

    @property
    def is_work_done(self) -> bool:
        """True if the function has returned, and only its result is lost. Do not undo such work."""
        return self.error.startswith(NOT_STORED)

    def __str__(self) -> str:
        return f"`{self.name}` failed: {self.error}"


class StepFailedError(_OperationError):
    """The last attempt of a step failed. `error` has its exception as text, which is the same in a replay."""


class ChildFailedError(_OperationError):
    """A child task or workflow failed, or was cancelled."""


class ActorRejectedError(Reject, InvalidRequestError):
    """An actor has refused a call, or a workflow a question. `error` is the text that it gave."""

    def __init__(self, problem: dict[str, Any]) -> None:
        InvalidRequestError.__init__(self, 422, problem)
        error = problem.get("error", self.detail)
        self.error = str(error["message"]) if isinstance(error, dict) and "message" in error else error_text(error)

    def __str__(self) -> str:
        return self.error


class _WorkflowError(QuorateError):
    def __init__(self, info: WorkflowInfo) -> None:
        self.info = info
        self.task = cast(Any, info)
        reason = f": {error_text(info['error'])}" if info.get("error") else ""
        Exception.__init__(self, f"{info['kind']}/{info['key']} {info['status']}{reason}")


class WorkflowFailedError(_WorkflowError, TaskFailedError):
    """A workflow has failed. `info` is its last state."""


class WorkflowCancelledError(_WorkflowError, TaskCancelledError):
    """A workflow was cancelled. `info` is its last state."""


def error_text(error: Json) -> str:
    """Workers record errors as `{type, message, traceback?}`, and the cluster its own as text."""
    if isinstance(error, dict) and isinstance(error.get("message"), str):
        return f"{error['type']}: {error['message']}" if error.get("type") else error["message"]
    return error if isinstance(error, str) else json.dumps(error)

"""The exceptions of this package."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, ClassVar

import httpx

from .values.retry_after import retry_after
from .values.spans import Span, time_left, time_text

if TYPE_CHECKING:
    from .types import TaskInfo


class QuorateError(Exception):
    """The base of all errors from the cluster."""

    idempotency_key: str | None = None
    """The key of the write that failed. Repeat the call with it, and the write takes effect only once."""

    stored_ids: Sequence[str] = ()
    """The ids of the documents that `put_many` had stored before the request that failed."""

    document_id: str | None = None
    """The id of the document that `put_many` could not store, because it is too large or invalid."""


class NodesUnreachableError(QuorateError, ConnectionError):
    """No node answered in time. If the request was a write, it may have happened."""


class ApiError(QuorateError):
    """A node refused a request.

    `code` is stable: write programs against it. docs/reference/errors.md explains each code. `trace_id` finds the
    request in the logs of the nodes. `problem` is the whole answer, with fields such as `state` or `sku`.
    """

    kinds: ClassVar[dict[int, type[ApiError]]] = {}

    def __init__(self, status: int, problem: dict[str, Any], retry_after: float = 0.0) -> None:
        self.status = status
        self.problem = problem
        self.retry_after = retry_after
        self.code = str(problem.get("code") or f"http-{status}")
        self.detail = str(problem.get("detail") or problem.get("title") or "the answer has no details")
        self.trace_id = str(problem.get("trace_id") or "")
        super().__init__(f"{self.code}: {self.detail}" + (f" (trace {self.trace_id})" if self.trace_id else ""))

    def __init_subclass__(cls, statuses: tuple[int, ...] = ()) -> None:
        cls.kinds.update(dict.fromkeys(statuses, cls))

    @classmethod
    def of(cls, response: httpx.Response) -> ApiError:
        """The error in an answer. Proxies may answer without a problem."""
        try:
            problem = response.json()
        except ValueError:
            problem = {"detail": response.text[:200]}
        if not isinstance(problem, dict):
            problem = {"detail": str(problem)[:200]}
        kind = cls.kinds.get(response.status_code, ApiError)
        return kind(response.status_code, problem, retry_after(response.headers))


class InvalidRequestError(ApiError, statuses=(400, 413, 415, 422)):
    """The request itself is wrong. `problem["errors"]` names the fields."""


class NotAllowedError(ApiError, statuses=(401, 403)):
    """The access token is missing or does not allow this."""


class NotFoundError(ApiError, statuses=(404,)):
    """There is no such order, task, document or other resource."""


class ConflictError(ApiError, statuses=(409,)):
    """The state of the resource does not allow this."""


class VersionMismatchError(ApiError, statuses=(412,)):
    """The resource has another version than `if_version` says."""


class UnavailableError(ApiError, statuses=(429, 502, 503, 507)):
    """The cluster could not take the request until the timeout. Nothing happened."""


class OutcomeUnknownError(ApiError, statuses=(504,)):
    """The write may have happened, or a part of it. It is safe to send it again with `idempotency_key`.

    An attempt got 500, 502, 504 or no response, or a batch or an import may be partly done. A later refusal does not
    change that, and is the `__cause__`.

    A repeated task can get the error `idempotency-key-reused`, for example if only the first one had a trace. The first
    call has then taken effect. Concurrent calls of `delay()` share a request, and their keys work only in the same
    process, which keeps the last 64 MiB of such requests. Repeating one call enqueues the other tasks of its request,
    too, each once.

    The key is `None` for `put_many`, which is safe to repeat, and for a start with `signal` or `reuse`, which no key
    can repeat.
    """


class TaskError(QuorateError):
    """A task ended without a result. `task` is its last state."""

    def __init__(self, task: TaskInfo) -> None:
        self.task = task
        super().__init__(f"{task['id']} {task['status']}: {task.get('last_error', 'no error is recorded')}")


class TaskFailedError(TaskError):
    """The last attempt of a task failed."""


class TaskCancelledError(TaskError):
    """The task was cancelled."""


class DeclarationError(ValueError):
    """A worker does not start, because it cannot run the app safely as it is declared."""


class Retry(Exception):  # noqa: N818 - it asks for something, as `celery.exceptions.Retry` does
    """A task raises this to be tried again: `after` a duration or a time, or else after the usual pause."""

    def __init__(
        self, reason: str = "the task asked to be tried again", *, after: Span | datetime | None = None
    ) -> None:
        super().__init__(reason)
        if isinstance(after, datetime):
            time_text(after)  # raises for a time without a zone
            after = after - datetime.now(timezone.utc)
        self.after: float | None = None if after is None else time_left(after)

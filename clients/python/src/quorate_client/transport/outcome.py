"""Decides which error a failed write raises. Uses no clock and no I/O.

A refusal says only that its own attempt had no effect. So after an attempt that may have taken effect, the outcome
stays unknown until a node answers for the write itself.
"""

from __future__ import annotations

from ..errors import ApiError, NodesUnreachableError, OutcomeUnknownError

_REFUSALS = frozenset({429, 503, 507})

_VERDICTS = frozenset({400, 404, 409, 410, 412, 413, 415, 422})
"""Statuses with which a node judges the request itself. It would have replayed an attempt that had taken effect."""

_NO_VERDICTS = frozenset({"frozen", "stopped", "replicas-differ", "route-not-found"})
"""Codes with such a status that are about the present state of a node or a resource."""


class Write:
    """Surrounds all attempts of one write. An error that leaves the block has `key`, and admits a possible effect.

    A write `in_parts` is no transaction, so even a refused attempt may have done a part of it.
    """

    def __init__(self, key: str | None, *, in_parts: bool = False) -> None:
        self._key = key
        self._in_parts = in_parts
        self._doubt: ApiError | NodesUnreachableError | None = None
        """The error of the first attempt that may have taken effect."""
        self._has_effect = False

    def failed(self, error: ApiError | NodesUnreachableError) -> None:
        """Records the failure of an attempt that was sent."""
        if self._doubt is None and self._leaves_doubt(error):
            self._doubt = error

    def took_effect(self) -> None:
        """Records that one of the several requests of a call has succeeded."""
        self._has_effect = True

    def __enter__(self) -> Write:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if not isinstance(error, ApiError | NodesUnreachableError):
            return
        error.idempotency_key = self._key
        if unknown := self._instead_of(error):
            unknown.idempotency_key = self._key
            raise unknown from error

    def _leaves_doubt(self, error: ApiError | NodesUnreachableError) -> bool:
        if isinstance(error, NodesUnreachableError):
            return True
        if error.status in _REFUSALS:
            return self._in_parts
        return error.status >= 500 and error.code != "entity-failed"

    def _instead_of(self, error: ApiError | NodesUnreachableError) -> OutcomeUnknownError | None:
        """`None` if the last error is true of the whole write."""
        doubt = self._doubt
        if isinstance(error, OutcomeUnknownError) or _is_verdict(error):
            return None
        if isinstance(error, NodesUnreachableError) and not isinstance(doubt, ApiError):
            return None
        if doubt is None and not self._has_effect:
            return None
        if isinstance(error, ApiError) and error is doubt and error.status not in _REFUSALS:
            return OutcomeUnknownError(error.status, error.problem, error.retry_after)
        detail = f"the write may have taken effect, wholly or in part, although its last request failed with `{error}`"
        problem = {"code": "outcome-unknown", "detail": detail, "trace_id": getattr(doubt, "trace_id", "")}
        return OutcomeUnknownError(504, problem, getattr(error, "retry_after", 0.0))


def _is_verdict(error: ApiError | NodesUnreachableError) -> bool:
    if not isinstance(error, ApiError):
        return False
    is_of_node = "code" in error.problem
    return is_of_node and error.status in _VERDICTS and error.code not in _NO_VERDICTS

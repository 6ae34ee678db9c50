"""Converts between what a workflow has done and what the cluster records."""

from __future__ import annotations

import json
import logging
from typing import Any, cast

from ...current import tracing
from ...durable.types import Entry
from ...durable.values import LARGE_BYTES_MAX, limit_of
from ...workflows.definition import WorkflowDef
from ...workflows.journal import entry_type
from ...workflows.lifecycle import Ending
from ..functions import Succeeded, checked
from ..leased import Leased
from ..tracebacks import describe
from .commits import shortened

log = logging.getLogger("quorate.worker")

IN_PROGRESS = "in progress"
"""The error with which the start of a step is recorded, if it must not start again."""


def changed_entries(ops: list[dict[str, Any]], news: list[Entry], before: dict[str, Entry]) -> list[Entry]:
    """Keeps the cluster's order: news about other entries, the ops of the commit, and news that those caused."""
    recorded = {op["name"]: entry_of(op, before.get(op["name"])) for op in ops if "name" in op and op["op"] != "emit"}
    if not news:
        return list(recorded.values())
    earlier = [entry for entry in news if entry["name"] not in recorded]
    caused = [entry for entry in news if entry["name"] in recorded]
    return [*earlier, *recorded.values(), *caused]


def entry_of(op: dict[str, Any], before: Entry | None) -> Entry:
    """The entry that an op has become, without its times. The answer to a commit does not repeat it."""
    entry: dict[str, Any] = {
        field: op[field] for field in ("name", "position", "hash", "value", "error", "any") if field in op
    }
    has_ended = op.get("error") != IN_PROGRESS
    entry |= {
        "type": entry_type(op),
        "status": _status(op),
        "attempts": (before["attempts"] if before else 0) + has_ended,
    }
    return cast(Entry, entry | {"retry_at": "later"} if "retry_in" in op and has_ended else entry)


def _status(op: dict[str, Any]) -> str:
    if op.get("cancelled"):
        return "cancelled"
    if op["op"] == "wait" or "retry_in" in op or (op["op"] == "child" and not op.get("detach")):
        return "open"
    return "failed" if "error" in op and op["op"] == "step" else "done"


def then_of(definition: WorkflowDef[..., Any], run: Leased, ending: Ending) -> Any:
    """The `then` of the last commit."""
    if ending.kind == "succeed":
        limit = limit_of(definition.app, LARGE_BYTES_MAX)
        result = checked(definition.name, ending.value, definition.parameters.dump_result, limit)
        if isinstance(result, Succeeded):
            return {"succeed": json.loads(result.result.decode())}
        log.warning("%s is blocked: %s", run.id, result.error)
        return {"block": shortened(result.error)}
    if ending.kind == "restart":
        return {"restart": ending.value}
    if ending.kind == "cancelled":
        return "cancelled"
    tracing.mark_failed(ending.value)
    error = shortened(describe(ending.value))
    return {"fail": error} if ending.kind == "fail" else _retry(run, error)


def _retry(run: Leased, error: str) -> Any:
    log.warning("%s failed in attempt %s: %s", run.id, run.attempt, error)
    return {"retry": {"error": error}}

from ...current import tracing as tracing
from ...durable.types import Entry as Entry
from ...durable.values import LARGE_BYTES_MAX as LARGE_BYTES_MAX, limit_of as limit_of
from ...workflows.definition import WorkflowDef as WorkflowDef
from ...workflows.journal import entry_type as entry_type
from ...workflows.lifecycle import Ending as Ending
from ..functions import Succeeded as Succeeded, checked as checked, describe as describe
from ..leased import Leased as Leased
from .commits import shortened as shortened
from _typeshed import Incomplete
from typing import Any

log: Incomplete
IN_PROGRESS: str

def changed_entries(ops: list[dict[str, Any]], news: list[Entry], before: dict[str, Entry]) -> list[Entry]: ...
def entry_of(op: dict[str, Any], before: Entry | None) -> Entry: ...
def then_of(definition: WorkflowDef[..., Any], run: Leased, ending: Ending) -> Any: ...

from ... import tracing as tracing
from ...runs.definition import WorkflowDef as WorkflowDef
from ...runs.lifecycle import Ending as Ending
from ...runs.types import Entry as Entry
from ..functions import Succeeded as Succeeded, checked as checked, describe as describe
from ..leased import Leased as Leased
from .commits import shortened as shortened
from _typeshed import Incomplete
from typing import Any

log: Incomplete

def entry_of(op: dict[str, Any], before: Entry | None) -> Entry: ...
def then_of(definition: WorkflowDef[..., Any], run: Leased, ending: Ending) -> Any: ...

from ..runs import lifecycle as lifecycle
from ..runs.definition import WorkflowDef as WorkflowDef
from ..runs.journal import Journal as Journal
from ..runs.playback import Playback as Playback
from ..runs.types import Entry as Entry, Origin as Origin
from collections.abc import Mapping, Sequence
from typing import Any

PATIENCE_SECONDS: float

class ReplayError(AssertionError): ...

async def replay(workflow: WorkflowDef[..., Any], journal: Sequence[Entry] | Mapping[str, Any], *, key: str | None = None) -> None: ...

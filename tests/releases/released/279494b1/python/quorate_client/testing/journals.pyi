from ..durable.large import pieces_in as pieces_in, unpacked as unpacked
from ..durable.types import Entry as Entry, Origin as Origin
from ..workflows import lifecycle as lifecycle
from ..workflows.definition import WorkflowDef as WorkflowDef
from ..workflows.journal import Journal as Journal
from ..workflows.playback import Playback as Playback
from ..workflows.stored import opened_entry as opened_entry
from collections.abc import Mapping, Sequence
from typing import Any

PATIENCE_SECONDS: float

class ReplayError(AssertionError): ...

async def replay(workflow: WorkflowDef[..., Any], journal: Sequence[Entry] | Mapping[str, Any], *, key: str | None = None) -> None: ...

import asyncio
from ..running import in_workflow as in_workflow
from .context import Restart as Restart, Workflow as Workflow
from .definition import WorkflowDef as WorkflowDef
from .errors import Cancelled as Cancelled, ChildFailedError as ChildFailedError, Fail as Fail, StepFailedError as StepFailedError
from .playback import Playback as Playback
from .steps import Step as Step
from .types import Origin as Origin
from dataclasses import dataclass
from typing import Any, Literal

@dataclass(frozen=True)
class Ending:
    kind: Literal['succeed', 'fail', 'cancelled', 'restart', 'bug']
    value: Any

def begin(definition: WorkflowDef[..., Any], playback: Playback, origin: Origin) -> asyncio.Task[Ending]: ...
def left_over(playback: Playback, *, place: str) -> str | None: ...

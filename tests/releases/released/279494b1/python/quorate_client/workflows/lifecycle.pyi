import asyncio
from ..current.running import in_workflow as in_workflow
from ..durable.call_options import NO_OPTIONS as NO_OPTIONS
from ..durable.errors import Cancelled as Cancelled, ChildFailedError as ChildFailedError, Fail as Fail, StepFailedError as StepFailedError, error_text as error_text
from ..durable.types import Origin as Origin
from .children import Children as Children
from .context import Restart as Restart, Workflow as Workflow
from .definition import WorkflowDef as WorkflowDef
from .markers import CHILDREN as CHILDREN
from .operation import Stopped as Stopped
from .playback import Playback as Playback
from .sites import line_of as line_of
from .steps import Step as Step
from dataclasses import dataclass
from typing import Any, Literal

@dataclass(frozen=True)
class Ending:
    kind: Literal['succeed', 'fail', 'cancelled', 'restart', 'bug']
    value: Any

def begin(definition: WorkflowDef[..., Any], playback: Playback, origin: Origin) -> asyncio.Task[Ending]: ...
def left_over(playback: Playback, *, place: str) -> str | None: ...

from .. import functions as functions
from ...current import tracing as tracing
from ...current.running import RunningTask as RunningTask, in_workflow as in_workflow, running as running
from ...durable.types import Entry as Entry
from ...errors import Retry as Retry
from ...values.spans import span_text as span_text
from ...workflows.steps import RunningStep as RunningStep, Step as Step, running_step as running_step
from ..leased import Leased as Leased
from .commits import shortened as shortened
from _typeshed import Incomplete
from collections.abc import Callable
from concurrent import futures
from typing import Any, NamedTuple

log: Incomplete

class Attempted(NamedTuple):
    fields: dict[str, Any]
    blocks: bool

def next_attempt(run: Leased, name: str, entry: Entry | None, emit: Callable[[Any], None]) -> RunningStep: ...
async def attempt(step: Step, current: RunningStep, kind: str, threads: futures.Executor) -> Attempted: ...
def not_stored(step: Step, error: str, *, is_too_large: bool = False) -> Attempted: ...
def lost(step: Step) -> Attempted: ...

from .. import functions as functions
from ... import tracing as tracing
from ...errors import Retry as Retry
from ...running import RunningTask as RunningTask, running as running
from ...runs.errors import Fail as Fail
from ...runs.steps import RunningStep as RunningStep, Step as Step, running_step as running_step
from ...spans import span_text as span_text
from .commits import shortened as shortened
from _typeshed import Incomplete
from concurrent import futures
from typing import Any, NamedTuple

log: Incomplete

class Attempted(NamedTuple):
    fields: dict[str, Any]
    blocks: bool

async def attempt(step: Step, current: RunningStep, kind: str, threads: futures.Executor) -> Attempted: ...

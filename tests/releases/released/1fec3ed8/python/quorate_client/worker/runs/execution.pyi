from ...runs import lifecycle as lifecycle
from ...runs.definition import WorkflowDef as WorkflowDef
from ...runs.handle import read_journal as read_journal
from ...runs.journal import Journal as Journal, time_of as time_of
from ...runs.operation import Operation as Operation
from ...runs.playback import Playback as Playback
from ...runs.steps import RunningStep as RunningStep, Step as Step
from ...runs.types import Origin as Origin
from ...spans import time_text as time_text
from ..functions import describe as describe
from ..leased import Leased as Leased
from .attempts import attempt as attempt
from .commits import Answer as Answer, Lease as Lease, RefusedError as RefusedError, fitting as fitting, shortened as shortened
from .records import entry_of as entry_of, then_of as then_of
from .wakeup import Wakeup as Wakeup
from _typeshed import Incomplete
from concurrent import futures
from typing import Any

log: Incomplete
PARK_SECONDS: float
BRANCH_SECONDS: float
NEWS_SECONDS: float
ENTRIES_MAX: int
THREADS_PER_RUN: int
REPLAYED_ENTRIES: int

class Execution:
    def __init__(self, definition: WorkflowDef[..., Any], run: Leased, lease: Lease, threads: futures.Executor, *, replays: bool) -> None: ...
    def drain(self) -> None: ...
    async def run(self) -> None: ...

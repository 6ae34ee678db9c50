from ...durable.errors import NOT_STORED as NOT_STORED
from ...durable.large import LargeValueError as LargeValueError, piece_names as piece_names, pieces_in as pieces_in, read_journal as read_journal
from ...durable.types import Entry as Entry, Origin as Origin
from ...durable.values import time_of as time_of
from ...values.envelopes import CodecError as CodecError, each as each
from ...values.spans import span_text as span_text
from ...workflows import lifecycle as lifecycle
from ...workflows.definition import WorkflowDef as WorkflowDef
from ...workflows.journal import Journal as Journal
from ...workflows.markers import PATCH as PATCH, PREFIX as PREFIX, STOP as STOP
from ...workflows.operation import Operation as Operation
from ...workflows.patches import patched_version as patched_version
from ...workflows.playback import Playback as Playback
from ...workflows.steps import Step as Step
from ..codec_retries import RetryingCodec as RetryingCodec
from ..leased import Leased as Leased
from .cache import RunCache as RunCache
from .commits import Answer as Answer, Lease as Lease, RefusedError as RefusedError, fitting as fitting, shortened as shortened
from .packing import Packing as Packing
from .protocol import HAND_BACK_SECONDS as HAND_BACK_SECONDS
from .records import changed_entries as changed_entries, then_of as then_of
from .steps import Steps as Steps, was_begun as was_begun
from .wakeup import Wakeup as Wakeup
from _typeshed import Incomplete
from concurrent import futures
from typing import Any

log: Incomplete
PARK_SECONDS: float
BRANCH_SECONDS: float
NEWS_SECONDS: float
ENTRIES_MAX: int
REPLAYED_ENTRIES: int

class Execution:
    def __init__(self, definition: WorkflowDef[..., Any], run: Leased, lease: Lease, threads: futures.Executor, *, replays: bool, cache: RunCache | None = None) -> None: ...
    def drain(self) -> None: ...
    async def run(self) -> None: ...

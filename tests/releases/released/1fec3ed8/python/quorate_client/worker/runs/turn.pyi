from .. import functions as functions
from ... import tracing as tracing
from ...http import encode as encode
from ...running import RunningTask as RunningTask, running as running
from ...runs.actor import Effects as Effects
from ...runs.actor_class import ActorDef as ActorDef, Method as Method, in_turn as in_turn
from ...runs.errors import Reject as Reject
from ...runs.journal import time_of as time_of
from ...runs.values import check_size as check_size
from ..leased import Leased as Leased
from .commits import Lease as Lease, OPS_BYTES_MAX as OPS_BYTES_MAX, OPS_MAX as OPS_MAX, RefusedError as RefusedError, shortened as shortened
from _typeshed import Incomplete
from concurrent import futures
from dataclasses import dataclass, field
from typing import Any

log: Incomplete
STATE_BYTES_MAX: Incomplete
REPLIES_BYTES_MAX: Incomplete
TURN_SECONDS: float

@dataclass
class Handled:
    message: dict[str, Any]
    reply: dict[str, Any]
    state: bytes | None
    effects: Effects = field(default_factory=Effects)

class Turn:
    def __init__(self, definition: ActorDef, run: Leased, lease: Lease, threads: futures.Executor) -> None: ...
    def drain(self) -> None: ...
    async def run(self) -> None: ...

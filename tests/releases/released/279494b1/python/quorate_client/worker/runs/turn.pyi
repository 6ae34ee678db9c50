from .. import functions as functions
from ...actors.actor import Actor as Actor, Effects as Effects
from ...actors.actor_class import ActorDef as ActorDef, StateError as StateError, in_turn as in_turn
from ...current import tracing as tracing
from ...current.running import RunningTask as RunningTask, running as running
from ...durable.errors import Reject as Reject
from ...durable.large import unpacked as unpacked
from ...durable.receivers import Method as Method
from ...durable.turns import Outbox as Outbox, outbox as outbox
from ...durable.values import check_size as check_size, limit_of as limit_of, time_of as time_of
from ...transport.http import encode as encode
from ...values.envelopes import CodecError as CodecError, ValueCodec as ValueCodec, each as each, opened as opened, opened_call as opened_call, sealed as sealed, tag_of as tag_of
from ..leased import Leased as Leased
from .cache import RunCache as RunCache
from .commits import Lease as Lease, OPS_BYTES_MAX as OPS_BYTES_MAX, OPS_MAX as OPS_MAX, RefusedError as RefusedError, shortened as shortened
from .packing import sealed_op as sealed_op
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
    def __init__(self, definition: ActorDef, run: Leased, lease: Lease, threads: futures.Executor, cache: RunCache | None = None) -> None: ...
    def drain(self) -> None: ...
    async def run(self) -> None: ...

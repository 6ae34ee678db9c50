from ..tasks.task import Signature as Signature
from .targets import task_op as task_op
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

@dataclass
class Outbox:
    nodes: list[str]
    ops: list[dict[str, Any]] = field(default_factory=list)
    is_open: bool = ...

outbox: ContextVar[Outbox | None]

def send_with_turn(app: Any, ops: Callable[[], list[dict[str, Any]]]) -> bool: ...
def enqueue_with_turn(app: Any, signatures: Sequence[Signature[Any]], idempotency_key: str | None) -> bool: ...

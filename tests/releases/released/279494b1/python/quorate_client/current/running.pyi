from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

@dataclass(frozen=True)
class RunningTask:
    id: str
    name: str
    queue: str
    attempt: int
    args: Sequence[Any] = field(default=(), compare=False, repr=False)
    kwargs: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    trace: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)

running: ContextVar[RunningTask]
in_workflow: ContextVar[bool]

def refuse_in_workflow() -> None: ...
def current_task() -> RunningTask: ...

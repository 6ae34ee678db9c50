from contextvars import ContextVar
from dataclasses import dataclass

@dataclass(frozen=True)
class RunningTask:
    id: str
    name: str
    queue: str
    attempt: int

running: ContextVar[RunningTask]

def current_task() -> RunningTask: ...

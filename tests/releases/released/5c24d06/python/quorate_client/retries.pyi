from .errors import ApiError as ApiError, NodesUnreachableError as NodesUnreachableError
from _typeshed import Incomplete
from collections.abc import Sequence
from dataclasses import dataclass

RETRIED: Incomplete
OF_ONE_NODE: Incomplete
PAUSE_MIN: float
PAUSE_MAX: float

class Nodes:
    urls: Incomplete
    def __init__(self, urls: Sequence[str]) -> None: ...
    @property
    def current(self) -> str: ...
    def leave(self, failed: str) -> None: ...

@dataclass
class Retries:
    deadline: float
    nodes: int
    failures: int = ...
    def pause(self, error: ApiError | NodesUnreachableError, now: float) -> float | None: ...

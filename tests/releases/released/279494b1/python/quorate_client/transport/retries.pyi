from ..errors import ApiError as ApiError, NodesUnreachableError as NodesUnreachableError
from _typeshed import Incomplete
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

RETRIED: Incomplete
OF_ONE_NODE: Incomplete
PAUSE_MIN: float
PAUSE_MAX: float
SEARCH_SECONDS: float
AVOID_SECONDS: float
QUEUES_MAX: int

class _Search(NamedTuple):
    node: str
    tried: frozenset[str]
    began: float

class Nodes:
    urls: Incomplete
    def __init__(self, urls: Sequence[str]) -> None: ...
    @property
    def current(self) -> str: ...
    def of(self, queue: str) -> str: ...
    def forwarded(self, queue: str, node: str, now: float) -> None: ...
    def leave(self, failed: str, now: float = 0.0) -> None: ...

@dataclass
class Retries:
    deadline: float
    nodes: int
    failures: int = ...
    def pause(self, error: ApiError | NodesUnreachableError, now: float) -> float | None: ...

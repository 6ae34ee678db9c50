from ..app import Quorate as Quorate
from ..codecs import plain as plain
from ..http import Caller as Caller, conditions as conditions, encode as encode, run_blocking as run_blocking
from ..parameters import Parameters as Parameters
from ..result import last_state as last_state
from ..types import Json as Json, Page as Page
from .errors import WorkflowCancelledError as WorkflowCancelledError, WorkflowFailedError as WorkflowFailedError
from .kinds import after_commit as after_commit, either as either, path_of as path_of
from .types import Entry as Entry, WorkflowInfo as WorkflowInfo
from _typeshed import Incomplete
from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

R = TypeVar('R')

@dataclass(frozen=True)
class Inbox:
    kind: str
    key: str
    name: str

class Handle(Generic[R]):
    kind: Incomplete
    key: Incomplete
    def __init__(self, app: Quorate, kind: str, key: str, parameters: Parameters) -> None: ...
    def get(self, timeout: float | None = None) -> Coroutine[Any, Any, R]: ...
    def wait(self, timeout: float | None = None) -> R: ...
    def info(self) -> Coroutine[Any, Any, WorkflowInfo]: ...
    def journal(self) -> Coroutine[Any, Any, list[Entry]]: ...
    def signal(self, name: str, data: Json = None) -> Coroutine[Any, Any, None]: ...
    def inbox(self, name: str) -> Inbox: ...
    def cancel(self, force: bool = False) -> Coroutine[Any, Any, None]: ...
    def resume(self) -> Coroutine[Any, Any, None]: ...
    def delete(self) -> Coroutine[Any, Any, None]: ...

async def read_journal(caller: Caller, kind: str, key: str, known: list[Entry]) -> list[Entry]: ...

from ..tasks.task import Task as Task, TaskApp as TaskApp
from ..values.models import Use as Use
from .values import bound_parameters as bound_parameters, check_size as check_size, dump_call as dump_call, limit_of as limit_of
from _typeshed import Incomplete
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, ParamSpec

P = ParamSpec('P')

@dataclass(frozen=True)
class Inbox:
    kind: str
    key: str
    name: str

@dataclass(frozen=True)
class ActorMethod(Generic[P]):
    kind: str
    key: str
    method: Method

class Method:
    name: Incomplete
    parameters: Incomplete
    task: Task[..., Any, Any]
    def __init__(self, app: TaskApp, kind: str, name: str, function: Callable[..., Any]) -> None: ...
    def dump(self, args: Sequence[Any], kwargs: Mapping[str, Any], use: Use = 'input') -> dict[str, Any]: ...
    def message(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]: ...

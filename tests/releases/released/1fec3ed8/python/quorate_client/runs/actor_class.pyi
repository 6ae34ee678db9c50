import functools
from ..app import Quorate as Quorate
from ..codecs import Codec as Codec, codec_of as codec_of, resolve as resolve
from ..spans import Span as Span, span_text as span_text
from ..task import Task as Task
from .actor import Actor as Actor
from .kinds import Kind as Kind
from .values import bound_parameters as bound_parameters, check_size as check_size, dump_call as dump_call
from _typeshed import Incomplete
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from datetime import datetime
from typing import Any

in_turn: ContextVar[bool]

class Method:
    name: Incomplete
    parameters: Incomplete
    task: Task[..., Any, Any]
    def __init__(self, app: Quorate, kind: str, name: str, function: Callable[..., Any]) -> None: ...
    def dump(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]: ...
    def message(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]: ...

class ActorDef(Kind):
    cls: Incomplete
    expires: Incomplete
    retries: Incomplete
    methods: Incomplete
    def __init__(self, app: Quorate, cls: type[Actor[Any]], base: type, name: str, *, version: int, expires: Span | None, retries: int, lanes: int) -> None: ...
    @staticmethod
    def is_in_turn() -> bool: ...
    def method(self, function: Callable[..., Any]) -> Method: ...
    def instance(self, key: str, state: Any, version: int | None, *, now: datetime, message_id: str) -> Actor[Any]: ...
    @functools.cached_property
    def codec(self) -> Codec: ...

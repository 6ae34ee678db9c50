import functools
from ..durable.kinds import Kind as Kind, KindApp as KindApp
from ..durable.receivers import Method as Method
from ..values.codecs import Codec as Codec, Scope as Scope, codec_of as codec_of, resolve as resolve
from ..values.spans import Span as Span, span_text as span_text
from _typeshed import Incomplete
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from typing import Any

in_turn: ContextVar[bool]

class StateError(TypeError): ...

class ActorDef(Kind):
    cls: Incomplete
    expires: Incomplete
    retries: Incomplete
    methods: Incomplete
    def __init__(self, app: KindApp, cls: type[Any], base: type, name: str, *, version: int, expires: Span | None, retries: int, lanes: int) -> None: ...
    @staticmethod
    def is_in_turn() -> bool: ...
    def method(self, function: Callable[..., Any]) -> Method: ...
    def instance(self, key: str, state: Any, version: int | None, *, now: datetime, message_id: str) -> Any: ...
    def load(self, state: Any, initial: Callable[[], Any]) -> Any: ...
    @functools.cached_property
    def codec(self) -> Codec: ...

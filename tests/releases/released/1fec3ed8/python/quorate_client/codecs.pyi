from .scalars import SCALARS as SCALARS
from _typeshed import Incomplete
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

@dataclass(frozen=True)
class Codec:
    name: str
    kinds: tuple[type, ...]
    to_json: Callable[[Any], Any]
    from_json: Callable[[Any], Any]
    takes_json: bool = ...
    def dump(self, value: Any) -> Any: ...
    def load(self, data: Any) -> Any: ...

def plain(value: Any) -> Any: ...

PLAIN: Incomplete

def resolve(annotation: Any, names: dict[str, Any]) -> Any: ...

@dataclass(frozen=True)
class Scope:
    is_strict: bool = ...
    variables: Mapping[Any, Any] = field(default_factory=dict)
    aliases: tuple[Any, ...] = ...

def codec_of(hint: Any, scope: Scope | None = None) -> Codec: ...

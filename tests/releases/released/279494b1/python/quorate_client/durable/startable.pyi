from ..values.models import Use as Use
from ..values.parameters import Arguments as Arguments, Parameters as Parameters
from ..values.spans import Span as Span, span_text as span_text, time_left as time_left
from .kinds import Kind as Kind
from .values import dump_call as dump_call
from collections.abc import Mapping, Sequence
from typing import Any, Generic, ParamSpec, TypeVar
from typing_extensions import Self, TypedDict, Unpack

P = ParamSpec('P')
R = TypeVar('R')

class StartOptions(TypedDict, total=False):
    key: str | None
    delay: Span | None
    deadline: Span | None
    priority: int
    signal: tuple[str, Any] | None
    reuse: bool

class Startable(Kind, Generic[P, R]):
    parameters: Parameters
    options: StartOptions
    def with_options(self, **options: Unpack[StartOptions]) -> Self: ...
    def settings(self) -> dict[str, Any]: ...
    def dump_input(self, args: Sequence[Any], kwargs: Mapping[str, Any], use: Use = 'input') -> dict[str, Any]: ...
    def load_input(self, data: Any) -> Arguments: ...

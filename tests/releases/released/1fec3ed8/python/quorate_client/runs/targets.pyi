from .. import tracing as tracing
from ..codecs import plain as plain
from ..http import fresh_key as fresh_key
from ..parameters import Parameters as Parameters
from ..spans import span_text as span_text
from ..task import Task as Task
from .definition import WorkflowDef as WorkflowDef
from .handle import Inbox as Inbox
from .reference import ActorMethod as ActorMethod
from .steps import Options as Options
from .values import check_size as check_size, digest as digest
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

class Target(NamedTuple):
    label: str
    op: dict[str, Any]
    hash: str
    parameters: Parameters | None

def op_for(target: object, args: Sequence[Any], kwargs: Mapping[str, Any], options: Options) -> Target: ...

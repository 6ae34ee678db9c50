from ..tasks.task import Signature as Signature, Task as Task
from ..transport.http import fresh_key as fresh_key
from ..values.codecs import plain as plain
from ..values.models import Use as Use, without_marks as without_marks
from ..values.parameters import Parameters as Parameters
from ..values.spans import span_text as span_text
from .call_options import Options as Options
from .hashes import ArgumentsHash as ArgumentsHash
from .receivers import ActorMethod as ActorMethod, Inbox as Inbox
from .startable import Startable as Startable
from .values import LARGE_BYTES_MAX as LARGE_BYTES_MAX, VALUE_BYTES_MAX as VALUE_BYTES_MAX, check_size as check_size, digest as digest, limit_of as limit_of
from _typeshed import Incomplete
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

log: Incomplete

class Target(NamedTuple):
    label: str
    op: dict[str, Any]
    hash: str
    parameters: Parameters | None

def op_for(target: object, args: Sequence[Any], kwargs: Mapping[str, Any], options: Options, app: Any = None) -> Target: ...
def task_op(signature: Signature[Any]) -> dict[str, Any]: ...

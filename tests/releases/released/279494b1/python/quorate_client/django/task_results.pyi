from ..durable.errors import Fail as Fail
from ..durable.values import time_of as time_of
from .tasks_api import base as base
from _typeshed import Incomplete
from typing import Any

TRACEBACK_BYTES_MAX: Incomplete

def result_of(task: Any, call: dict[str, Any], info: Any) -> Any: ...
def set_succeeded(result: Any, value: Any) -> None: ...
def set_failed(result: Any, error: BaseException) -> Fail: ...

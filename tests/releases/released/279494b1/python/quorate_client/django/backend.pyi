from ..current import framework as framework
from ..current.running import current_task as current_task
from ..errors import InvalidRequestError as InvalidRequestError, NotFoundError as NotFoundError, Retry as Retry
from ..tasks.enqueue import enqueue as enqueue
from ..tasks.options import TaskOptions as TaskOptions
from ..transport.http import decode as decode, encode as encode, run_blocking as run_blocking
from ..values.envelopes import opened as opened, opened_call as opened_call
from ..values.keys import resource_name as resource_name
from .default_app import default_app as default_app
from .integration import Django as Django
from .task_results import result_of as result_of, set_failed as set_failed, set_succeeded as set_succeeded
from .tasks_api import BaseTaskBackend as BaseTaskBackend, base as base, exceptions as exceptions, normalize_json as normalize_json, signals as signals
from _typeshed import Incomplete
from django.core import checks
from typing import Any

NAME: str
PRIORITY_STEPS: Incomplete

class TaskBackend(BaseTaskBackend):
    supports_defer: bool
    supports_async_task: bool
    supports_get_result: bool
    supports_priority: bool
    def __init__(self, alias: str, params: Any) -> None: ...
    def check(self, **kwargs: Any) -> list[checks.CheckMessage]: ...
    def validate_task(self, task: Any) -> None: ...
    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any: ...
    def get_result(self, result_id: str) -> Any: ...

from ..current.running import current_task as current_task
from .definition import WorkflowDef as WorkflowDef
from collections.abc import Callable, Coroutine as Coroutine
from typing import Any

def starter_of(workflow: WorkflowDef[..., Any]) -> Callable[[], Coroutine[Any, Any, str]]: ...

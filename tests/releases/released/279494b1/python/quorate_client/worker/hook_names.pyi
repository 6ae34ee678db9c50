from ..tasks.task import HOOKS as HOOKS, Task as Task
from .leased import Leased as Leased
from .protocol import Protocol as Protocol
from typing import Any

class HookNames:
    def __init__(self, protocol: Protocol) -> None: ...
    async def send(self, task: Leased, function: Task[..., Any, Any]) -> None: ...

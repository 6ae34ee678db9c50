from ..app import Quorate as Quorate
from ..transport.retries import Nodes as Nodes
from ..worker import Worker as Worker
from ..worker.runner import InProcess as InProcess
from ..worker.runs.executor import Executor as Executor
from ..worker.worker import CONCURRENCY as CONCURRENCY
from .environment import BlockingEnvironment as BlockingEnvironment, Environment as Environment
from .node import node_in_memory as node_in_memory
from typing import Any

RETENTION: str

class Harness:
    def __init__(self, app: Quorate, *, replay: bool = True, **options: Any) -> None: ...
    async def __aenter__(self) -> Environment: ...
    async def __aexit__(self, *_: object) -> None: ...
    def __enter__(self) -> BlockingEnvironment: ...
    def __exit__(self, *_: object) -> None: ...

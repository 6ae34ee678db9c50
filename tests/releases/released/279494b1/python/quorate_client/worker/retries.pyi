from ..app import Quorate as Quorate
from ..errors import QuorateError as QuorateError
from ..tasks.task import OWN_RETRIES as OWN_RETRIES, Task as Task
from .leased import Leased as Leased

ATTEMPTS_DEFAULT: int

class DeclaredRetries:
    def __init__(self, app: Quorate) -> None: ...
    async def read_default(self, queue: str) -> None: ...
    def limit(self, task: Leased, function: Task[..., object, object]) -> None: ...

from ..app import Quorate as Quorate
from ..consumer import DECLARATIONS as DECLARATIONS
from ..errors import NotFoundError as NotFoundError, VersionMismatchError as VersionMismatchError
from ..tasks.task import Task as Task
from ..values.keys import resource_name as resource_name
from _typeshed import Incomplete
from typing_extensions import TypedDict

log: Incomplete
FORMER_SECONDS: Incomplete

class Declaration(TypedDict):
    queues: list[str]
    rate: float | None
    schedules: list[str]
    former: dict[str, int]

async def register(app: Quorate) -> set[str]: ...

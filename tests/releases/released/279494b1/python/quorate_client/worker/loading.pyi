from ..app import Quorate as Quorate
from .sharing import is_library as is_library
from _typeshed import Incomplete
from collections.abc import Sequence

log: Incomplete

def load(name: str, further: Sequence[str] = ()) -> Quorate: ...
def own_modules(app: Quorate) -> list[str]: ...

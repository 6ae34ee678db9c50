from _typeshed import Incomplete
from collections.abc import Sequence

FRAMES_MAX: int
ERRORS_MAX: int
MESSAGE_CHARS_MAX: int
INTERNAL: Incomplete

def describe(error: BaseException) -> str: ...
def members(error: BaseException) -> Sequence[BaseException]: ...

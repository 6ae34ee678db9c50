import functools
from ..app import Quorate as Quorate

@functools.cache
def default_app() -> Quorate: ...

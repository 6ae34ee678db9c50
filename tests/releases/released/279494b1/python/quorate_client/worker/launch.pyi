from . import child as child, interpreter as interpreter, logs as logs, signals as signals
from ..app import Quorate as Quorate
from .channel import shared_file as shared_file
from .child import Descriptors as Descriptors
from .loading import load as load, own_modules as own_modules
from _typeshed import Incomplete
from collections.abc import Sequence

log: Incomplete

class Launcher:
    def __init__(self, app: Quorate, name: str, *, log_level: str, threads_max: int, exiting: Sequence[str] = ()) -> None: ...
    @property
    def imports_again(self) -> bool: ...
    def start(self, descriptors: Descriptors) -> int: ...

from . import child as child, signals as signals
from ..app import Quorate as Quorate
from .child import Descriptors as Descriptors
from .loading import configure_logging as configure_logging, load as load
from _typeshed import Incomplete

log: Incomplete

class Launcher:
    def __init__(self, app: Quorate, name: str, *, log_level: str, threads_max: int) -> None: ...
    @property
    def imports_again(self) -> bool: ...
    def start(self, descriptors: Descriptors) -> int: ...

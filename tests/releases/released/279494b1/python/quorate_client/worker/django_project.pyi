from _typeshed import Incomplete

log: Incomplete
ENTRIES: Incomplete

def set_up() -> None: ...

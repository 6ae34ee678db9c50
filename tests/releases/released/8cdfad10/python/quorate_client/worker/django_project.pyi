from _typeshed import Incomplete

ENTRIES: Incomplete

def set_up() -> None: ...

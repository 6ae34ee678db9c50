from ..durable.types import Entry as Entry
from _typeshed import Incomplete

PREFIX: str
STOP: Incomplete
CHILDREN: Incomplete
PATCH: Incomplete

def is_marker(entry: Entry) -> bool: ...

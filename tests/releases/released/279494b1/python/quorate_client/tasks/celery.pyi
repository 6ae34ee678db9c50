from ..values.parameters import Arguments as Arguments, Parameters as Parameters
from _typeshed import Incomplete
from typing import Any

REPLACEMENTS: Incomplete

def celery_arguments(name: str, parameters: Parameters, positional: tuple[Any, ...]) -> Arguments | None: ...

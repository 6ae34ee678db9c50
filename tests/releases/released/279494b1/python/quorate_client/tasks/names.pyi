from ..current import framework as framework
from ..values.parameters import innermost as innermost
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

T = TypeVar('T')

def default_name(function: Callable[..., Any]) -> str: ...
def check_unambiguous(name: str, declared: Callable[..., Any], function: Callable[..., Any]) -> None: ...
def find(functions: Mapping[str, T], name: str) -> T | None: ...

from collections.abc import Callable as Callable
from typing import Any

SCALARS: dict[type, tuple[Callable[[Any], Any], Callable[[Any], Any]]]

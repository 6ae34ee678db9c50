from ..values.models import is_model as is_model, without_marks as without_marks
from .values import digest as digest
from collections.abc import Iterable
from typing import Any

FORMS_MAX: int

class ArgumentsHash(str):
    @classmethod
    def of(cls, data: Any, values: Any) -> ArgumentsHash: ...
    def was(self, earlier: str, recorded: Iterable[Any]) -> bool: ...

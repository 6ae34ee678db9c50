from typing import NamedTuple

class _Field(NamedTuple):
    name: str
    first: int
    last: int
    names: str
    marks: str

def check_expression(expression: str) -> None: ...
def check_timezone(name: str) -> None: ...

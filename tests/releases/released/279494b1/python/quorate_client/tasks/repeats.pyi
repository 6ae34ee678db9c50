from ..errors import ApiError as ApiError
from ..values.models import RELEASES as RELEASES, Use as Use
from collections.abc import Awaitable as Awaitable, Callable
from typing import TypeVar

B = TypeVar('B')
R = TypeVar('R')

async def in_any_form(send: Callable[[B], Awaitable[R]], body: B, body_of: Callable[[Use], B]) -> R: ...

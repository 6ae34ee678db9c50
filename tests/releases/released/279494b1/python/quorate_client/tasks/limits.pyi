import contextlib
from ..errors import InvalidRequestError as InvalidRequestError
from ..transport.http import encode as encode
from ..values.spans import seconds as seconds
from _typeshed import Incomplete
from collections.abc import Iterator
from typing import Any

PAYLOAD_BYTES_MAX: Incomplete
DURATION_MAX: Incomplete
RETRIES_MAX: int
RATE_MIN: float
RATE_MAX: int

@contextlib.contextmanager
def naming(name: str) -> Iterator[None]: ...
def check_rate(per_second: float) -> None: ...
def check_fields(task: dict[str, Any]) -> None: ...
def check_request(content: bytes, *, has_codec: bool) -> None: ...

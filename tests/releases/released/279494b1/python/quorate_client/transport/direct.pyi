from .wire import Answer as Answer, read_response as read_response
from typing import NamedTuple

IDLE_MAX: int
IDLE_SECONDS: float

class Origin(NamedTuple):
    host: str
    port: int
    authority: str
    prefix: str

class Exchange(NamedTuple):
    origin: Origin
    request: bytes
    connect_timeout: float
    timeout: float

def origin_of(node: str) -> Origin | None: ...

class Connections:
    def __init__(self) -> None: ...
    def __del__(self) -> None: ...
    def close(self) -> None: ...
    def send(self, exchange: Exchange) -> Answer: ...
    async def send_async(self, exchange: Exchange) -> Answer: ...

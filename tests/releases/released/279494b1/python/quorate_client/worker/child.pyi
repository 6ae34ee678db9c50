import asyncio
from . import channel as channel, functions as functions, interpreter as interpreter, signals as signals
from ..app import Quorate as Quorate
from ..current import tracing as tracing
from ..tasks.names import find as find
from .channel import Frames as Frames, Status as Status, frame as frame
from .functions import Failed as Failed, Succeeded as Succeeded
from .leased import Leased as Leased
from .runs.executor import Executor as Executor
from .threads import Inline as Inline, Interrupted as Interrupted, Watched as Watched
from _typeshed import Incomplete
from collections.abc import Callable
from concurrent import futures
from typing import Any, NamedTuple, NoReturn

log: Incomplete
LINGER_SECONDS: float

class Descriptors(NamedTuple):
    channel: int
    status: int
    lifeline: int

def main(load: Callable[[], Quorate], descriptors: Descriptors, threads_max: int, finish: Callable[[], None] = ...) -> NoReturn: ...

class MainThread(futures.Executor):
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None: ...
    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> futures.Future[Any]: ...
    def run_submitted(self) -> None: ...
    def call(self, function: Callable[[], Any]) -> Any: ...
    def interrupt(self, *_: object) -> None: ...

class Child:
    def __init__(self, app: Quorate, descriptors: Descriptors, threads_max: int) -> None: ...
    def serve(self) -> None: ...

import asyncio
from _typeshed import Incomplete
from collections.abc import Sequence

log: Incomplete

async def run_processes(command: Sequence[str], count: int) -> int: ...
async def keep_running(command: Sequence[str], stop: asyncio.Event) -> int: ...

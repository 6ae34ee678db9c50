"""The workflow of streams.py."""

import asyncio
import time

from quorate_client import Quorate, Workflow, current_step

app = Quorate()


async def emit_times(count: int, rate: int) -> None:
    began = time.monotonic()
    for number in range(count):
        await asyncio.sleep(began + number / rate - time.monotonic())
        current_step().emit([number, time.time()])


async def stream(ctx: Workflow, count: int, rate: int) -> None:
    await ctx.step(emit_times, count, rate)


app.workflow(stream)

"""The workflows and actors of `nightly_runs.py`. Each start of a step or a task leaves a note in a file.

With `WITH_BUGS` they break the promises on purpose, so that the checks have something to find.
"""

import asyncio
import contextlib
import json
import os
import time
import uuid
from pathlib import Path

from quorate_client import Actor, Quorate, Workflow, current_step, current_task

app = Quorate(timeout=120)
FOLDER = Path(os.environ["WORK_FOLDER"])
WITH_BUGS = "WITH_BUGS" in os.environ
TALLIES = 10


def note(run: str, name: str, key: str, previous: str | None = None) -> str:
    """Returns a text that identifies this start."""
    start = {"run": run, "name": name, "key": key, "previous": previous, "id": uuid.uuid4().hex, "at": time.time()}
    with (FOLDER / "starts").open("a") as file:
        file.write(json.dumps(start) + "\n")
    return start["id"]


def is_first_at(trap: Path) -> bool:
    """The first process at a trap leaves its id there, and the test kills its worker."""
    with contextlib.suppress(FileExistsError):
        trap.symlink_to(str(os.getpid()))
        return True
    return False


async def work(run: str, previous: str | None, trap: str | None = None) -> str:
    """`previous` is the value of the step before."""
    step = current_step()
    start = note(run, step.name, step.idempotency_key, previous)
    await asyncio.sleep(3600 if trap and is_first_at(FOLDER / trap) else 0.01)
    return start


@app.task(queue="squares", retries=20)
async def square(number: int) -> int:
    note(str(number), "square", current_task().id)
    return number**2


@app.workflow
async def cube(ctx: Workflow, number: int) -> int:
    await ctx.step(work, ctx.key, None)
    await ctx.sleep("100ms")
    return number**3


@app.workflow
async def order(ctx: Workflow, number: int, trap: str | None) -> list[int]:
    first = await ctx.step(work, ctx.key, None)
    early = await ctx.signal("number")
    powers = await asyncio.gather(ctx.call(square, number), ctx.call(cube.with_options(key=f"cube-{number}"), number))
    second = await ctx.step(work, ctx.key, first, trap)
    await ctx.send(Log.ref(f"tally-{number % TALLIES}").method(Log.append), number)
    late = await ctx.signal("number")
    await ctx.step(work, ctx.key, second)
    if WITH_BUGS:
        # A recorded step starts again, and the signals are mixed up.
        note(ctx.key, "work:1", "another key")
        early, late = late, early
    return [early, *powers, late]


in_memory: dict[str, list[int]] = {}


@app.actor
class Log(Actor[list[int]]):
    def initial(self) -> list[int]:
        return []

    def append(self, value: int) -> int:
        if WITH_BUGS:
            # The state ends with its worker.
            self.state = in_memory.setdefault(self.key, [])
        self.state.append(value)
        return len(self.state)

    def read(self) -> list[int]:
        return self.state

"""The task and the workflow of worker_calls.py."""

from quorate_client import Quorate, Workflow

app = Quorate()


async def add_one(number: int) -> int:
    return number + 1


async def count_to(ctx: Workflow, steps: int) -> int:
    number = 0
    for _ in range(steps):
        number = await ctx.step(add_one, number)
    return number


task = app.task(queue="numbers")(add_one)
workflow = app.workflow(count_to)

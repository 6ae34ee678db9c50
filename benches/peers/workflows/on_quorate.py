"""The workflow on Quorate."""

from quorate_client import Quorate, Workflow

app = Quorate()


async def add_one(number: int) -> int:
    return number + 1


@app.workflow
async def three(ctx: Workflow, number: int) -> int:
    for _ in range(3):
        number = await ctx.step(add_one, number)
    return number

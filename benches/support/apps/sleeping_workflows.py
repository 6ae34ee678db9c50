"""The workflow of sleeping.py, and a client that starts it: sleeping_workflows.py NUMBER SLEEP"""

import asyncio
import sys
from collections.abc import Iterator

from quorate_client import Quorate, Workflow

CLIENTS = 64

app = Quorate()


async def look_up(number: int) -> str:
    return f"customer-{number}@example.org"


async def remind(ctx: Workflow, number: int, sleep: str) -> str:
    address: str = await ctx.step(look_up, number)
    await ctx.sleep(sleep)
    return address


reminder = app.workflow(remind)


async def client(numbers: Iterator[int], sleep: str) -> None:
    for number in numbers:
        await reminder.start(number, sleep)


async def main(count: int, sleep: str) -> None:
    numbers = iter(range(count))
    await asyncio.gather(*(client(numbers, sleep) for _ in range(CLIENTS)))


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]), sys.argv[2]))

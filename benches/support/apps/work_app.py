"""The task and the workflow of support/work.py. `work_app.py CLIENTS SECONDS` sends tasks, and prints their number."""

import asyncio
import sys
import time
from uuid import uuid4

from quorate_client import Quorate, Workflow

app = Quorate()


async def send_receipt(order: str, email: str) -> dict[str, str]:
    return {"order": order, "to": email, "message": uuid4().hex}


async def notify(ctx: Workflow, order: str, email: str) -> str:
    for _ in range(3):
        await ctx.step(send_receipt, order, email)
    return order


task = app.task(queue="receipts")(send_receipt)
workflow = app.workflow(notify)


async def client(end: float) -> int:
    """Waits only for its last task. The queue is then empty, because workers take the oldest tasks first."""
    count = 0
    while True:
        name = uuid4().hex
        sent = await task.delay(f"ord_{name[:20]}", f"{name[20:]}@example.com")
        count += 1
        if time.monotonic() >= end:
            await sent.get(timeout=120)
            return count


async def send_tasks(clients: int, seconds: int) -> int:
    end = time.monotonic() + seconds
    return sum(await asyncio.gather(*(client(end) for _ in range(clients))))


if __name__ == "__main__":
    print(asyncio.run(send_tasks(int(sys.argv[1]), int(sys.argv[2]))))

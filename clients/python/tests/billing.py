"""Code for `quorate-worker` whose module has one transaction. Each attempt notes the rows that it finds in it."""

import asyncio
import os
from pathlib import Path

from sqlalchemy.orm import Session

from quorate_client import Actor, Quorate, Workflow

app = Quorate()
FOLDER = Path(os.environ["WORK_FOLDER"])
SUFFIX = os.environ["BILLING"]
session = Session()


async def write(row: str) -> list[str]:
    """Returns the rows that its commit has stored."""
    session.info.setdefault("rows", []).append(row)
    with (FOLDER / "begun").open("a") as begun:
        print(os.getpid(), file=begun)
    while not (FOLDER / "gate").exists():  # noqa: ASYNC110 - another process opens it
        await asyncio.sleep(0.02)
    await asyncio.sleep(0)
    return session.info.pop("rows", [])


@app.task(name="bill", queue=f"bill-{SUFFIX}")
async def bill(row: str) -> list[str]:
    return await write(row)


@app.workflow(name=f"bills-{SUFFIX}")
async def bills(ctx: Workflow, rows: list[str]) -> list[list[str]]:
    return list(await asyncio.gather(*[ctx.step(write, row) for row in rows]))


@app.actor(name=f"till-{SUFFIX}")
class Till(Actor[None]):
    async def bill(self, row: str) -> list[str]:
        return await self._write(row)

    async def _write(self, row: str) -> list[str]:
        return await write(row)

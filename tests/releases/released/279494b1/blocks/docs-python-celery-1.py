import asyncio
from quorate_client import Workflow

@app.task(retries=0)
async def add(x: int, y: int) -> int:
    return x + y

@app.task
async def total(numbers: list[int]) -> int:
    return sum(numbers)

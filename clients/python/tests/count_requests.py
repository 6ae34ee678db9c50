"""Sends, runs and reads plain tasks with the client of any release. Prints the number of requests for each route."""

import asyncio
import collections
import json
import re

from quorate_client import Quorate
from quorate_client.worker import Worker

TASKS = 20

app = Quorate(timeout=60)
counts = collections.Counter()
request = type(app.caller).request


async def counted(caller, method, path, **options):
    """Leaves out what depends on time: empty leases, and the declarations, which a slow start repeats."""
    response = await request(caller, method, path, **options)
    is_idle = path.endswith("/lease") and not response.json()["tasks"]
    if not is_idle and "quorate.declarations" not in path:
        counts[f"{method} {re.sub('tsk_[^/]+', 'ID', path)}"] += 1
    return response


@app.task(retries=0)
def double(number: int) -> int:
    return 2 * number


async def main():
    """Handles one task at a time, so that no tasks share a request."""
    worker = Worker(app, concurrency=1, lease=600)
    running = asyncio.create_task(worker.run())
    for number in range(TASKS):
        sent = await double.delay(number)
        while worker.done <= number:  # noqa: ASYNC110
            await asyncio.sleep(0.005)
        assert await sent.get(timeout=60) == 2 * number
    worker.stop()
    await running
    await app.close()


type(app.caller).request = counted
asyncio.run(main())
print(json.dumps(counts))

"""Priority counts across the queues of one worker, and a scheduled task knows its time."""

import asyncio
import contextlib
import uuid
from datetime import datetime

from quorate_client import current_task
from quorate_client.worker import Worker


@contextlib.asynccontextmanager
async def serving(app, **options):
    worker = Worker(app, **options)
    running = asyncio.create_task(worker.run())
    try:
        yield
    finally:
        worker.stop()
        await running


async def test_waiting_tasks_start_by_priority_whichever_queue_they_are_in(app):
    (first, second), started = (f"rank-{uuid.uuid4().hex[:8]}" for _ in range(2)), []

    @app.task(queue=first)
    async def note(priority: int):
        started.append(priority)
        await asyncio.sleep(0.3)

    def send(queue, priority):
        return note.with_options(queue=queue, priority=priority).delay(priority)

    results = [await send(queue, priority) for queue, priority in [(second, 0)] * 2 + [(first, 5)] * 9]
    async with serving(app, queues=[first, second], concurrency=1):
        await results[3].get(timeout=30)
        results.append(await send(second, 9))
        for result in results:
            await result.get(timeout=60)
    # The first task starts before the worker has heard of the other queue.
    assert 0 not in started[1:-2], started
    assert 5 in started[started.index(9) :], started
    assert [(await app.tasks.get(result.id))["attempts"] for result in results] == [1] * len(results)


async def test_a_task_of_a_schedule_knows_the_time_that_it_stands_for(app):
    name, times = f"timed-{uuid.uuid4().hex[:8]}", asyncio.Queue()

    @app.task(name=name, queue=name)
    async def report():
        times.put_nowait(current_task().scheduled_for)

    async with serving(app):
        await report.delay()
        assert await asyncio.wait_for(times.get(), 30) is None
        schedule = await app.schedules.put(name, {"every": "1s", "task": {"queue": name, "payload": {"task": name}}})
        try:
            due = datetime.fromisoformat(schedule["next_run_at"].replace("Z", "+00:00"))
            assert (await asyncio.wait_for(times.get(), 30), schedule["missed"]) == (due, "once")
        finally:
            await app.schedules.delete(name)

"""A task whose `delay()` nobody awaits is enqueued once, however its event loop ends."""

import asyncio
import contextlib
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from quorate_client import Quorate
from quorate_client.transport.batches import ITEMS_MAX

pytestmark = pytest.mark.filterwarnings("ignore:a task was sent without `await`")


class Wrapping:
    async def encode(self, json):
        return [json]

    async def decode(self, json):
        return json[0]


def run(main):
    """`asyncio.run` would take the loop of the fixtures from the main thread."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, main).result()


def queued(lab):
    return lab.app.sync.queues.get(lab.queue)["counts"]["queued"]


@pytest.mark.parametrize("way", ["shared", "key", "codec"])
def test_tasks_are_sent_when_the_loop_closes(lab, way):
    app = Quorate(lab.app.nodes, codec=Wrapping() if way == "codec" else None)
    count = ITEMS_MAX + 2 if way == "shared" else 3

    async def main():
        keys = [uuid.uuid4().hex if way == "key" else None for _ in range(count)]
        return [app.send_task("mail", ["same"], queue=lab.queue, idempotency_key=key) for key in keys]

    results = run(main())
    assert len({result.id for result in results}) == queued(lab) == count


@pytest.mark.parametrize("count", [1, 3])
def test_a_request_that_the_end_of_the_loop_interrupts_is_not_enqueued_twice(lab, count):
    async def main():
        results = [lab.app.send_task("mail", queue=lab.queue) for _ in range(count)]
        while queued(lab) < count:  # noqa: ASYNC110 - the loop must not get to read the answer
            await asyncio.sleep(0)
        return [*results, lab.app.send_task("mail", queue=lab.queue)]

    results = run(main())
    assert len({result.id for result in results}) == queued(lab) == count + 1


def test_an_invalid_task_is_logged_and_the_others_are_sent(lab, caplog):
    async def main():
        for priority in (1, 77, 2):
            lab.app.send_task("mail", queue=lab.queue, priority=priority)

    run(main())
    assert queued(lab) == 2
    assert "validation-failed" in caplog.text


def test_a_cancelled_caller_leaves_nothing_to_send_and_lost_tasks_are_logged(caplog):
    app = Quorate("http://127.0.0.1:1", timeout=0.1)

    async def awaited():
        await app.send_task("mail", queue="awaited")

    async def main():
        caller = asyncio.create_task(awaited())
        await asyncio.sleep(0)
        caller.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await caller
        app.send_task("mail", queue="forgotten")
        app.send_task("mail", queue="forgotten")

    run(main())
    assert [record.getMessage() for record in caplog.records if record.name == "quorate"] == [
        "2 tasks without `await` may not have reached the queue `forgotten`"
    ]


@pytest.mark.parametrize(
    "end",
    [
        "loop.run_until_complete(main())",
        "loop.run_until_complete(main()); os.fork() and os.wait()",
        "threading.Thread(target=loop.run_forever, daemon=True).start();"
        "asyncio.run_coroutine_threadsafe(main(), loop).result()",
    ],
    ids=["stopped", "forked", "running"],
)
def test_a_program_that_never_closes_its_loop_sends_its_tasks_when_it_exits(lab, end):
    program = f"""
import asyncio, os, threading
from quorate_client import Quorate
app, loop = Quorate({lab.app.nodes}), asyncio.new_event_loop()
async def main():
    for number in range({ITEMS_MAX + 2}):
        app.send_task("mail", [number], queue="{lab.queue}")
{end}
"""
    subprocess.run([sys.executable, "-W", "ignore", "-c", program], check=True, timeout=120)
    assert queued(lab) == ITEMS_MAX + 2

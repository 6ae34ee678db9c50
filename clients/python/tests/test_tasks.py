"""Tasks from their call to their result, on three nodes with a worker process."""

import asyncio
import re
import time
from pathlib import Path

import pytest

import work
from conftest import on, wait_until
from quorate_client import Quorate, TaskCancelledError, TaskFailedError


async def test_the_lines_of_the_readme_work_as_written(cluster, app):
    """The code of the first example, with bodies for the functions and a shorter delay."""
    text = (Path(__file__).parents[1] / "README.md").read_text()
    code = re.findall(r"```python\n(.*?)```", text, re.DOTALL)[0]
    code = code.replace("http://127.0.0.1:8080", cluster.urls[0]).replace("countdown=60", "countdown=1")
    code = code.replace("-> str: ...", "-> str: return order_id").replace("def report(): ...", "def report(): pass")
    body = "".join(f"    {line}\n" for line in code.splitlines())
    source = f"""
import asyncio
from quorate_client import Quorate
from quorate_client.worker import Worker

async def example():
{body}
    return app, send_receipt, result

async def run():
    app = Quorate({cluster.urls[0]!r})

    @app.task(queue="mail", retries=5, rate="20/s")
    async def send_receipt(order_id: str) -> str: return order_id

    worker = Worker(app)
    running = asyncio.create_task(worker.run())
    try:
        return await example()
    finally:
        worker.stop()
        await running
        await app.close()
"""
    names: dict = {}
    exec(source, names)
    example, send_receipt, result = await names["run"]()
    assert result == "ord_1"
    sent = await example.tasks.list(queue="mail")
    assert [task["status"] for task in sent["data"]] == ["succeeded", "succeeded"]
    assert send_receipt.queue == "mail"
    await example.close()


@pytest.mark.alone
async def test_results_come_back_from_functions_of_both_kinds(app, start_worker):
    start_worker()
    add, join = on(app, work.add), on(app, work.join)
    assert await add.delay(2, y=3).get(timeout=20) == 5
    sent = await join.delay("a", "b", by="-")
    assert await sent.get(timeout=20) == "a-b"
    assert await app.result(sent.id).get(timeout=20) == "a-b"
    many = await app.enqueue_all([add.s(number, 1) for number in range(600)])
    assert [await result.get(timeout=20) for result in many[::100]] == list(range(1, 601, 100))
    at_once = await asyncio.gather(*(add.delay(number, 2) for number in range(300)))
    assert await at_once[-1].get(timeout=20) == 301


def test_code_without_an_event_loop_calls_the_same_functions(app, start_worker):
    start_worker()
    add = on(app, work.add)
    assert add.delay(2, 3).get(timeout=20) == 5
    assert add.apply_async((2, 3), countdown=0.1).wait(timeout=20) == 5
    assert [result.wait(timeout=20) for result in app.sync.enqueue_all([add.s(1, 1), add.s(2, 2)])] == [2, 4]
    assert app.send_task("add", [4, 5]).wait(timeout=20) == 9


async def test_an_error_is_tried_again_and_then_shown(app, start_worker):
    start_worker()
    with pytest.raises(TaskFailedError, match="ValueError: out of ink") as raised:
        await on(app, work.fail).delay("out of ink").get(timeout=20)
    task = raised.value.task
    assert task["attempts"] == 3
    assert "raise ValueError(reason)" in task["last_error"]
    assert await on(app, work.third_time).delay().get(timeout=20) == 3


async def test_a_huge_error_with_invalid_unicode_is_reported(app, start_worker):
    start_worker()
    with pytest.raises(TaskFailedError, match=r"ValueError: caf\\udce9!!!"):
        await on(app, work.fail_oddly).delay(2_000_000).get(timeout=20)


async def test_the_same_key_creates_one_task(app):
    add = on(app, work.add).with_options(queue="nobody", idempotency_key=f"key-{time.time()}")
    assert (await add.delay(1, 2)).id == (await add.delay(1, 2)).id
    batch = [on(app, work.add).with_options(queue="nobody").s(number, 0) for number in range(3)]
    key = f"batch-{time.time()}"
    first = await app.enqueue_all(batch, idempotency_key=key)
    assert [sent.id for sent in await app.enqueue_all(batch, idempotency_key=key)] == [sent.id for sent in first]


@pytest.mark.alone
async def test_a_task_that_is_not_done_in_time_is_a_timeout(app):
    waiting = await on(app, work.add).with_options(queue="nobody").delay(1, 2)
    with pytest.raises(TimeoutError, match="still queued"):
        await waiting.get(timeout=0.2)
    await app.tasks.cancel(waiting.id)
    with pytest.raises(TaskCancelledError):
        await waiting.get(timeout=5)


async def test_one_invalid_task_does_not_harm_those_that_are_sent_with_it(app):
    add = on(app, work.add).with_options(queue="nobody")
    results = await asyncio.gather(
        add.delay(1, 2), add.with_options(priority=77).delay(1, 2), add.delay(3, 4), return_exceptions=True
    )
    assert [getattr(result, "code", "sent") for result in results] == ["sent", "validation-failed", "sent"]


async def test_a_call_without_await_is_sent_and_warned_about(app):
    add = on(app, work.add).with_options(queue="forgotten")
    with pytest.warns(RuntimeWarning, match="without `await`"):
        add.delay(1, 2)
    await asyncio.to_thread(
        wait_until, lambda: bool(app.sync.tasks.list(queue="forgotten")["data"]), "the task arrives"
    )


async def test_a_cancelled_task_is_stopped_in_its_worker(app, start_worker, tmp_path):
    start_worker("--lease=2s", "--queues=slow")
    sent = await on(app, work.sleep).delay(60)
    await asyncio.to_thread(wait_until, (tmp_path / "sleep").exists, "the task runs")
    await app.tasks.cancel(sent.id)
    await asyncio.to_thread(
        wait_until, lambda: "cancelled" in (tmp_path / "sleep").read_text(), "the function is cancelled"
    )


@pytest.mark.alone
async def test_a_long_task_keeps_its_lease(app, start_worker, tmp_path):
    start_worker("--lease=1s", "--queues=slow")
    start_worker("--lease=1s", "--queues=slow")
    assert await on(app, work.sleep).delay(3).get(timeout=20) == "slept"
    assert (tmp_path / "sleep").read_text() == "began\n"


def test_sigterm_lets_tasks_finish(app, start_worker, tmp_path):
    worker = start_worker("--queues=slow")
    sent = on(app, work.block).delay(1)
    wait_until((tmp_path / "block").exists, "the task runs")
    assert worker.stop() == 0
    assert app.sync.tasks.get(sent.id)["status"] == "succeeded"


def test_sigterm_returns_tasks_that_have_not_started(app, start_worker):
    worker = start_worker("--queues=prefetched", "--concurrency=1", "--grace=0.1")
    sleep = on(app, work.sleep).with_options(queue="prefetched", retries=1)
    # After a quick task, the worker leases others in advance.
    sleep.delay(0).wait(timeout=20)
    sent = app.sync.enqueue_all([sleep.s(60) for _ in range(3)])

    def tasks():
        return sorted((task["status"], task["attempts"]) for task in map(app.sync.tasks.get, (one.id for one in sent)))

    wait_until(lambda: ("running", 1) in tasks(), "the worker has leased tasks")
    assert worker.stop() == 0
    assert tasks().count(("queued", 0)) >= 2, "at most one has started"


@pytest.mark.alone
def test_tasks_that_do_not_finish_in_time_go_to_another_worker(app, start_worker, tmp_path):
    worker = start_worker("--queues=slow", "--grace=100ms")
    sent = on(app, work.sleep).delay(2), on(app, work.block).delay(2)
    wait_until(lambda: (tmp_path / "sleep").exists() and (tmp_path / "block").exists(), "the tasks run")
    began = time.monotonic()
    assert worker.stop() == 0
    assert time.monotonic() - began < 1.5, "it waits for no thread"
    assert "its worker was stopped" in app.sync.tasks.get(sent[0].id)["last_error"]
    start_worker("--queues=slow")
    assert [result.wait(timeout=20) for result in sent] == ["slept", "blocked"]


@pytest.mark.alone
async def test_a_rate_holds_for_all_workers(app, start_worker):
    start_worker("--queues=limited")
    start_worker("--queues=limited")
    limited = on(app, work.limited)
    times = sorted([await sent.get(timeout=20) for sent in await app.enqueue_all([limited.s() for _ in range(20)])])
    assert times[-1] - times[0] > 1.7, "20 tasks at 10 per second"


def test_the_cluster_keeps_the_schedules_of_the_app(app, start_worker, tmp_path):
    start_worker("--queues=scheduled")
    start_worker("--queues=scheduled")
    wait_until(lambda: (tmp_path / "ticks").exists() and len(ticks(tmp_path)) >= 3, "the schedule has run three times")
    app.sync.schedules.delete("tick")
    assert len(set(ticks(tmp_path))) == len(ticks(tmp_path)), "each time has one task"


def ticks(folder):
    return (folder / "ticks").read_text().splitlines()


def test_a_worker_without_cluster_says_so(tmp_path):
    app = Quorate("http://127.0.0.1:1", timeout=0.1)
    with pytest.raises(ConnectionError, match=r"http://127\.0\.0\.1:1 did not answer"):
        app.send_task("add").wait()


async def test_the_timeout_of_a_result_also_limits_the_retries():
    app = Quorate("http://127.0.0.1:1", timeout=3600)
    with pytest.raises(TimeoutError, match="no node told the status"):
        await app.result("tsk_mail.1").get(timeout=0.2)
    with pytest.raises(TimeoutError, match="no node told the status"):
        app.result("tsk_mail.1").wait(timeout=0.2)
    await app.close()
    app.sync.close()

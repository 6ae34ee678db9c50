"""What a worker does with one task. No node is needed."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from quorate_client import Quorate, Retry, current_task
from quorate_client.worker import functions
from quorate_client.worker.functions import Failed, Succeeded
from quorate_client.worker.leased import Holdings, Leased

app = Quorate("http://127.0.0.1:1")


@app.task
async def add(x, y=1):
    await asyncio.sleep(0)
    return x + y


@app.task
def whoami():
    task = current_task()
    return [task.id, task.name, task.queue, task.attempt]


@app.task(retry_for=(OSError,))
def divide(x):
    return 1 / x


@app.task
async def later():
    raise Retry("not yet", after=30)


@app.task(timeout=0.01)
async def sleep():
    await asyncio.sleep(60)


@app.task
def leave(how):
    if how == "exit":
        raise SystemExit(3)
    return next(iter([]))


@app.task
async def leave_async():
    raise SystemExit(3)


@app.task
def large(size):
    return "x" * size


@app.task
def no_json():
    return {1, 2}


def leased(payload):
    return Leased("tsk_q.1", "q", payload, attempt=2, token="t", until=0.0)


async def run(name, *args, **kwargs):
    with ThreadPoolExecutor(1) as threads:
        return await functions.run(app.functions, leased({"task": name, "args": args, "kwargs": kwargs}), threads)


async def test_functions_get_their_arguments_and_know_their_task():
    assert await run("add", 1, y=2) == Succeeded(b"3")
    assert await run("whoami") == Succeeded(b'["tsk_q.1","whoami","q",2]')


async def test_an_exception_says_what_and_where():
    outcome = await run("divide", 0)
    assert isinstance(outcome, Failed)
    assert not outcome.retry, "only OSError is tried again"
    first, where, line = outcome.error.splitlines()[:3]
    assert first == "ZeroDivisionError: division by zero"
    assert where.startswith(f'  File "{__file__}", line ')
    assert line.strip() == "return 1 / x"
    assert "concurrent" not in outcome.error


async def test_a_task_may_ask_for_another_attempt():
    assert await run("later") == Failed("not yet", retry=True, after=30)


async def test_an_attempt_ends_at_its_timeout():
    outcome = await run("sleep")
    assert isinstance(outcome, Failed)
    assert "longer than 0.01 s" in outcome.error


@pytest.mark.parametrize(("name", "args"), [("leave", ["exit"]), ("leave", ["stop"]), ("leave_async", [])])
async def test_no_exception_of_a_task_stops_the_worker(name, args):
    outcome = await run(name, *args)
    assert isinstance(outcome, Failed)
    assert outcome.error.startswith("RuntimeError: the function raised S")


async def test_results_must_be_json_and_fit():
    assert await run("large", 65534) == Succeeded(b'"' + b"x" * 65534 + b'"')
    too_large, no_json = await run("large", 65535), await run("no_json")
    assert isinstance(too_large, Failed)
    assert isinstance(no_json, Failed)
    assert "65537 bytes" in too_large.error
    assert "must return JSON" in no_json.error
    assert not too_large.retry
    assert not no_json.retry


async def test_unknown_functions_are_left_to_workers_that_have_them():
    outcome = await run("other")
    assert isinstance(outcome, Failed)
    assert outcome.retry
    assert "no task `other`" in outcome.error
    with ThreadPoolExecutor(1) as threads:
        assert (await functions.run(app.functions, leased("hello"), threads)).retry is False


@pytest.mark.parametrize("arguments", [{"args": 5}, {"args": "ab"}, {"kwargs": [1]}])
async def test_arguments_of_the_wrong_shape_end_the_task(arguments):
    with ThreadPoolExecutor(1) as threads:
        outcome = await functions.run(app.functions, leased({"task": "add", **arguments}), threads)
    assert outcome == Failed("in the payload, `args` must be a list and `kwargs` an object", retry=False)


async def test_an_attempt_can_be_stopped_from_outside_only():
    @app.task
    async def cancel_itself():
        asyncio.current_task().cancel()
        await asyncio.sleep(60)

    assert await asyncio.create_task(run("cancel_itself")) == Failed("the function was cancelled from within")
    task = leased({"task": "cancel_itself"})
    task.is_given_back = True
    with ThreadPoolExecutor(1) as threads, pytest.raises(asyncio.CancelledError):
        await asyncio.create_task(functions.run(app.functions, task, threads))


def test_slow_tasks_are_not_leased_in_advance():
    holdings = Holdings(concurrency=10)
    assert holdings.room() == 10
    holdings.took(0.01)
    assert holdings.room() == 260, "what ten at a time finish in a quarter of a second"
    for _ in range(100):
        holdings.took(60.0)
    assert holdings.room() == 10
    holdings.add(leased(None))
    assert holdings.room() == 9

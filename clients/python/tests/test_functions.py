"""What a worker does with one task. No node is needed."""

import asyncio
import functools
import sys
import threading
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


def test_quick_tasks_are_leased_only_as_fast_as_the_cluster_takes_their_results(monkeypatch):
    monkeypatch.setattr("quorate_client.worker.leased.SETTLED_SECONDS", 3600.0)
    holdings, task = Holdings(concurrency=10), leased(None)
    holdings.took(0.001)
    holdings.add(task)
    assert holdings.room_at_pace_of_cluster() == 9
    holdings.remove(task)
    assert holdings.room_at_pace_of_cluster() == 11
    monkeypatch.setattr("quorate_client.worker.leased.SETTLED_SECONDS", -1.0)
    assert holdings.room_at_pace_of_cluster() == 10


def test_nothing_is_leased_in_advance_while_tasks_wait_in_vain():
    holdings = Holdings(concurrency=10)
    holdings.took(0.001)
    holdings.stalled(1.0)
    assert holdings.room() == 10


class Panic(BaseException):
    pass


@pytest.mark.parametrize("kind", [Panic, KeyboardInterrupt, GeneratorExit])
async def test_a_base_exception_fails_the_attempt(kind):
    @app.task
    def panic():
        raise kind("out of bounds")

    @app.task
    async def panic_async():
        raise kind("out of bounds")

    for name in ("panic", "panic_async"):
        assert f"{kind.__name__}: out of bounds" in (await run(name)).error
        del app.functions[name]


async def test_an_error_keeps_its_causes_also_behind_a_huge_message():
    @app.task
    def export():
        try:
            try:
                raise KeyError("volume")
            except KeyError:
                raise TimeoutError("disk-" + "slow")  # noqa: B904
        except TimeoutError as error:
            raise RuntimeError("x" * 100_000) from error

    error = (await run("export")).error
    headings = [line[:40] for line in error[:8192].splitlines() if not line.startswith(" ")]
    assert headings[1:] == ["Caused by TimeoutError: disk-slow", "While handling KeyError: 'volume'"]


async def test_a_group_shows_its_members_and_is_retried_for_them():
    if sys.version_info >= (3, 11):
        from builtins import ExceptionGroup
    else:
        from exceptiongroup import ExceptionGroup

    @app.task(retry_for=(OSError,))
    async def grouped():
        raise ExceptionGroup("parts", [ValueError("first"), ExceptionGroup("inner", [OSError("second")])])

    outcome = await run("grouped")
    assert "  Error 1: ValueError: first" in outcome.error
    assert "    Error 1: OSError: second" in outcome.error
    assert outcome.retry


async def test_a_retry_for_a_time_that_has_passed_is_at_once():
    @app.task
    def limited():
        raise Retry("limit", after=-0.2)

    assert await run("limited") == Failed("limit", after=0.0)


async def test_a_plain_decorator_around_an_async_function_is_awaited():
    def logged(function):
        return functools.wraps(function)(lambda *args: function(*args))

    @app.task
    @logged
    async def double(number):
        await asyncio.sleep(0)
        return 2 * number

    assert await run("double", 4) == Succeeded(b"8")


async def test_a_timeout_interrupts_a_thread():
    @app.task(timeout=0.01)
    def spin():
        while True:
            pass

    # `run` returns only when the thread is free.
    assert "longer than 0.01 s" in (await run("spin")).error


async def test_a_result_that_cannot_be_encoded_is_not_computed_again():
    @app.task
    def deep():
        nested = []
        nested.append(nested)
        return nested

    @app.task
    def circular() -> list[set[int]]:
        return [deep.function()]

    assert [(await run(name)).retry for name in ("deep", "circular")] == [False, False]


@pytest.mark.parametrize("name", ["plain", "coroutine"])
async def test_hooks_run_in_the_thread_of_the_function_and_see_its_error(name, caplog):
    own, seen = Quorate("http://127.0.0.1:1"), []

    @own.task
    def plain(divisor):
        seen.append(threading.get_ident())
        return 4 // divisor

    @own.task
    async def coroutine(divisor):
        return plain(divisor)

    own.before_task(lambda: seen.append(threading.get_ident()))
    own.after_task(lambda task: 1 / 0)

    @own.after_task
    async def after(task, error):
        seen.append((task.name, task.args, type(error)))

    for divisor, kind in ((2, type(None)), (0, ZeroDivisionError)):
        seen.clear()
        with ThreadPoolExecutor(1) as threads:
            outcome = await functions.run(own.functions, leased({"task": name, "args": [divisor]}), threads)
        assert seen == [seen[1], seen[0], (name, [divisor], kind)]
        assert isinstance(outcome, Succeeded if divisor else Failed), "a hook after the function changes nothing"
    assert "a hook after tsk_q.1 failed" in caplog.text

"""The fixture `quorate_test`, as users get it from the installed package."""

import asyncio
import collections
from datetime import timedelta
from decimal import Decimal

import httpx
import pytest

from quorate_client import Fail, Quorate, Retry, TaskFailedError, current_task


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def test_days_pass_at_once_and_cost_no_lease(quorate_test, app):
    events = []

    @app.task(retries=1)
    async def remind(total: Decimal) -> Decimal:
        events.append(f"attempt {current_task().attempt}")
        if current_task().attempt == 1:
            raise Retry(after=timedelta(days=1))
        await follow_up.delay()
        return total * 2

    @app.task
    def follow_up():
        events.append("follow-up")

    async with quorate_test(app) as env:
        began = await env.now()
        result = await remind.apply_async(Decimal("1.10"), countdown="3d")
        await env.advance("2d")
        assert (events, await result.status()) == ([], "scheduled")
        await env.advance("5d")
        assert events == ["attempt 1", "attempt 2", "follow-up"]
        assert await result.get() == Decimal("2.20")
        assert await env.now() - began >= timedelta(days=7)
    assert app.nodes == ["http://127.0.0.1:1"]


async def test_a_schedule_runs_at_each_of_its_times(quorate_test, app):
    runs = []
    app.every("1h", name="hourly")(lambda: runs.append(1))
    async with quorate_test(app) as env:
        await env.advance("3h 30m")
    assert len(runs) == 3


async def test_a_schedule_starts_one_run_of_a_workflow_at_each_of_its_times(quorate_test, app):
    keys = []

    @app.every("1h")
    @app.workflow(lanes=2)
    async def report(ctx):
        await ctx.step(keys.append, ctx.key)

    starter = app.functions["report:start"]
    start = starter.function

    async def start_and_fail_once():
        await start()
        assert current_task().attempt == 2

    starter.function = start_and_fail_once
    async with quorate_test(app, queues=["report"]) as env:
        await env.advance("3h 30m")
        assert len(keys) == len(set(keys)) == 3
        assert (await report.handle(keys[0]).info())["status"] == "succeeded"
        assert (await app.schedules.get("report"))["task"]["queue"] == "report"


def test_a_schedule_refuses_a_workflow_that_needs_arguments(app):
    @app.workflow
    async def fulfil(ctx, order): ...

    with pytest.raises(TypeError, match=r"`fulfil` without arguments.*order"):
        app.every("1h")(fulfil)


async def test_exceptions_mean_the_same_in_a_task_and_in_a_step(quorate_test, app):
    errors, attempts = {"fail": Fail, "retry": Retry, "listed": OSError, "other": KeyError}, collections.Counter()

    def work(way, error):
        attempts[way, error] += 1
        raise errors[error]("no")

    task = app.task(retries=2, retry_for=(OSError, Fail))(work)

    @app.workflow
    async def both(ctx, error):
        await asyncio.gather(ctx.step(task, "step", error), ctx.call(task, "task", error), return_exceptions=True)

    async with quorate_test(app):
        for run in [await both.start(error) for error in errors]:
            await run.get(timeout=60)
    for way in ("step", "task"):
        assert [attempts[way, error] for error in errors] == [1, 3, 3, 1]


async def test_the_clock_moves_to_the_next_due_time_and_no_further(quorate_test, app):
    attempts = []

    @app.task
    def remind():
        attempts.append(current_task().attempt)
        if len(attempts) == 1:
            raise Retry(after=timedelta(days=1))

    async with quorate_test(app) as env:
        began = await env.now()
        await remind.apply_async(countdown="3d")
        for days, expected in ((3, [1]), (4, [1, 2]), (4, [1, 2])):
            await env.advance("next")
            assert ((await env.now() - began).days, attempts) == (days, expected)


async def test_settling_names_a_task_that_does_not_end(quorate_test, app):
    @app.task
    async def forever():
        await asyncio.Event().wait()

    async with quorate_test(app) as env:
        result = await forever.delay()
        with pytest.raises(TimeoutError, match=result.id):
            await env.settle(timeout=0.0)


def test_a_test_without_an_event_loop_has_the_same(quorate_test, app):
    @app.task(retries=0)
    def divide(by):
        return 6 // by

    with quorate_test(app) as env:
        good, bad = divide.apply_async(2, countdown="1h"), divide.delay(0)
        env.settle()
        assert (good.ready(), bad.ready()) == (False, True)
        env.advance("1h")
        assert good.get() == 3
        with pytest.raises(TaskFailedError, match="ZeroDivisionError"):
            bad.get()
        for wrong in ({"advance": "soon"}, {"advance": "100y"}, {}):
            assert httpx.post(f"{env.url}/admin/v1/test/clock", json=wrong).json()["code"] == "validation-failed"
    with pytest.raises(httpx.ConnectError):
        httpx.get(env.url)


def test_other_nodes_have_no_clock_to_move(cluster):
    assert httpx.post(f"{cluster.urls[0]}/admin/v1/test/clock", json={"advance": "1d"}).status_code == 404


def test_a_node_that_does_not_start_is_an_error(quorate_test, app, monkeypatch):
    monkeypatch.setenv("QUORATE_BIN", "false")
    with pytest.raises(RuntimeError, match="did not start"), quorate_test(app):
        pass

"""An undo comes after all that it undoes, and a cancellation cannot be swallowed for ever."""

import asyncio
import contextlib
import threading

import pytest

from quorate_client import Cancelled, Fail, Quorate, WorkflowCancelledError, WorkflowFailedError
from quorate_client.worker import leases
from quorate_client.worker.runs import steps


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def until_undo_waits(run):
    """Returns the reason."""
    while True:
        for entry in await run.journal():
            if "on_failure functions wait" in str(entry.get("error")):
                return entry["error"]
        assert (await run.info())["status"] not in ("failed", "cancelled", "blocked")


@pytest.mark.parametrize("end", ["cancel", "fail"])
async def test_an_undo_waits_for_a_child_task_that_runs_and_cancels_one_that_waits(quorate_test, app, end):
    events, began, finish = [], asyncio.Event(), asyncio.Event()

    @app.task
    async def charge():
        began.set()
        await finish.wait()
        events.append("charged")

    @app.workflow
    async def book(ctx):
        ctx.on_failure(events.append, "refunded")
        children = ctx.call(charge), ctx.call(charge.with_options(countdown="1h"))
        if end == "fail":
            raise Fail(await ctx.signal("fail"))
        await asyncio.gather(*children)

    async with quorate_test(app):
        run = await book.start()
        await began.wait()
        await (run.cancel() if end == "cancel" else run.signal("fail"))
        assert "is running" in await until_undo_waits(run)
        finish.set()
        with pytest.raises(WorkflowCancelledError if end == "cancel" else WorkflowFailedError):
            await run.get(timeout=10)
        assert sorted(task["status"] for task in (await app.tasks.list())["data"]) == ["cancelled", "succeeded"]
    assert events == ["charged", "refunded"]


async def test_an_undo_waits_for_a_lease_after_a_running_task_was_cancelled(quorate_test, app):
    events, began = [], asyncio.Event()

    @app.task
    async def endless():
        began.set()
        try:
            await asyncio.Event().wait()
        finally:
            events.append("stopped")

    @app.workflow
    async def middle(ctx):
        await ctx.call(endless)

    @app.workflow
    async def outer(ctx):
        ctx.on_failure(events.append, "undone")
        await ctx.call(middle)

    async with quorate_test(app, lease=3.0) as env:
        run = await outer.start()
        await began.wait()
        await run.cancel()
        while not events:
            await until_undo_waits(run)
        await env.advance("1m")
        assert ((await run.info())["status"], events) == ("cancelled", ["stopped", "undone"])


async def test_a_worker_with_a_long_lease_soon_stops_a_cancelled_task(quorate_test, app, monkeypatch):
    monkeypatch.setattr(leases, "NOTICE_SECONDS", 0.6, raising=False)
    began, stopped = asyncio.Event(), asyncio.Event()

    @app.task
    async def endless():
        began.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()

    async with quorate_test(app, lease=3600.0):
        result = await endless.delay()
        await began.wait()
        await app.tasks.cancel(result.id)
        await asyncio.wait_for(stopped.wait(), 10)


async def test_an_undo_with_a_short_lease_waits_for_a_worker_with_a_longer_one(quorate_test, app):
    events = []

    @app.workflow
    async def book(ctx):
        ctx.on_failure(events.append, "undone")
        await ctx.call(elsewhere)

    async with quorate_test(app, lease=3.0) as env:
        elsewhere = Quorate(env.url).task(name="elsewhere", queue="other")(lambda: None)
        run = await book.start()
        await app.caller.write(dict, "POST", "/v1/queues/other/lease", {"worker": "w", "wait": "5s", "lease": "1h"})
        await run.cancel()
        await env.advance("15s")
        assert "may still run" in await until_undo_waits(run)
        await env.advance("10s")
        assert events == []
        await env.advance("1m")
        assert events == ["undone"]


async def test_a_child_workflow_undoes_its_own_work_first(quorate_test, app):
    events = []

    @app.workflow
    async def child(ctx):
        try:
            await ctx.signal("never")
        except Cancelled:
            await ctx.sleep("1m")
            await ctx.step(events.append, "child")
            raise

    @app.workflow
    async def parent(ctx):
        ctx.on_failure(events.append, "parent")
        await ctx.send(child)
        await ctx.call(child.with_options(key="own"))

    async with quorate_test(app) as env:
        run = await parent.start()
        await env.settle()
        await run.cancel()
        assert "child/own is" in await until_undo_waits(run)
        await env.advance("next")
        await app.caller.write(dict, "POST", "/admin/v1/test/clock", {"advance": "2m"})
        await env.advance("5m")
        assert ((await run.info())["status"], events) == ("cancelled", ["child", "parent"])


async def test_an_undo_waits_for_the_thread_of_a_step_that_has_timed_out(quorate_test, app, monkeypatch):
    events, lock = [], threading.Lock()

    def stuck():
        try:
            lock.acquire()
        finally:
            lock.release()

    @app.workflow
    async def book(ctx):
        ctx.on_failure(events.append, "undone")
        await ctx.options(timeout="50ms", retries=0).step(stuck)

    monkeypatch.setattr(steps, "STRAY_SECONDS", 0.1)
    async with quorate_test(app) as env:
        with lock:
            run = await book.start()
            await env.settle()
            info = await run.info()
            assert (info["status"], "its thread still runs" in info["error"], events) == ("blocked", True, [])
        await run.resume()
        with pytest.raises(WorkflowFailedError, match="longer than"):
            await run.get(timeout=10)
    assert events == ["undone"]


async def test_a_deadline_or_a_later_cancel_ends_a_loop_that_catches_exception(quorate_test, app):
    events = []

    @app.workflow
    async def poll(ctx):
        ctx.on_failure(events.append, f"undo {ctx.key}")
        while True:
            with contextlib.suppress(Exception):
                await ctx.step(events.append, ctx.key)
                await asyncio.gather(ctx.sleep("30d"), return_exceptions=ctx.key == "gather")

    async with quorate_test(app) as env:
        limited = poll.with_options(deadline="1d")
        runs = {key: await limited.start(key=key) for key in ("deadline", "both", "gather")}
        runs["twice"] = await poll.start(key="twice")
        await env.settle()
        for key in ("both", "twice"):
            await runs[key].cancel()
        await env.advance("1h")
        assert {(await run.info())["status"] for run in runs.values()} == {"waiting"}
        await runs["twice"].cancel()
        await env.advance("1d")
        assert {(await run.info())["status"] for run in runs.values()} == {"cancelled"}
    counts = {key: (events.count(key), events.count(f"undo {key}")) for key in runs}
    assert counts == {"deadline": (1, 1), "both": (2, 1), "gather": (1, 1), "twice": (2, 1)}


async def test_a_function_may_clean_up_after_its_deadline(quorate_test, app):
    @app.workflow(deadline="1h")
    async def tidy(ctx):
        try:
            await ctx.signal("never")
        except Cancelled:
            for _ in range(2):
                await ctx.sleep("1h")
            return "tidied"

    async with quorate_test(app) as env:
        run = await tidy.start()
        await env.advance("4h")
        assert await run.get(timeout=10) == "tidied"


async def test_the_loser_of_a_race_does_not_swallow_a_cancellation(quorate_test, app):
    @app.workflow
    async def child(ctx):
        await ctx.signal("never")

    @app.workflow
    async def racer(ctx):
        loser = asyncio.ensure_future(ctx.sleep("9d"))
        await ctx.uuid()
        loser.cancel()
        await ctx.call(child)

    async with quorate_test(app) as env:
        run = await racer.start()
        await env.settle()
        await run.cancel()
        with pytest.raises(WorkflowCancelledError):
            await run.get(timeout=10)

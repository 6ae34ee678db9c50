"""Ordinary asyncio in a workflow is the same in each replay, or blocks the run."""

import asyncio
import contextlib
import contextvars
import sys
from concurrent import futures

import pytest

from quorate_client import Fail, Quorate, StepFailedError, WorkflowFailedError


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def fail():
    raise Fail("card declined")


async def test_a_wait_that_the_journal_lacks_blocks_the_run_with_its_line(quorate_test, app):
    calls, foreign = [], asyncio.get_running_loop().create_future()

    async def timeout(ctx):
        await asyncio.wait_for(ctx.sleep("1h"), 0.5)

    async def sleep(ctx):
        await asyncio.gather(ctx.sleep("1h"), asyncio.sleep(1))

    async def thread(ctx):
        await asyncio.to_thread(calls.append, "thread")

    async def future(ctx):
        await foreign

    async def of_a_pool(ctx):
        await asyncio.wrap_future(futures.Future())

    async def event(ctx):
        ctx.signal("unrelated")
        await asyncio.Event().wait()

    async def set_by_a_step(ctx):
        done = asyncio.Event()
        ctx.step(lambda: done.set())
        await asyncio.gather(done.wait(), ctx.sleep("1h"))

    async def poll(ctx):
        while not calls:  # noqa: ASYNC110
            await asyncio.sleep(0)

    async def bare(ctx):
        await asyncio.wait([ctx.signal("a"), ctx.signal("b")])

    async def loser(ctx):
        for name in ("first", "second"):
            waits = [asyncio.ensure_future(one) for one in (ctx.signal("item"), ctx.options(name=name).uuid())]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            waits[0].cancel()
            await asyncio.wait(waits)

    texts = {timeout: "asyncio.wait_for(ctx", sleep: "use ctx.sleep", thread: "asyncio.to_thread(", poll: "polls"}
    texts |= {future: "`await foreign`", of_a_pool: "wrap_future", event: "Event().wait()", set_by_a_step: "ctx.step"}
    # Python 3.10 makes tasks of the operations.
    texts |= {loser: "a signal would be lost"} | ({bare: "ensure_future"} if sys.version_info >= (3, 11) else {})

    @app.workflow
    async def careless(ctx):
        with contextlib.suppress(Exception):
            await next(one for one in texts if one.__name__ == ctx.key)(ctx)
        await ctx.step(calls.append, "went on")

    async with quorate_test(app) as env:
        runs = {text: await careless.start(key=function.__name__) for function, text in texts.items()}
        await env.settle()
        for text, run in runs.items():
            info = await run.info()
            assert (info["status"], text in info["error"], __file__ in info["error"]) == ("blocked", True, True), info
    assert (calls, foreign.done()) == ([], False)


async def test_a_replay_waits_for_any_number_of_rounds_and_repeats_each_race(quorate_test, app):
    passes = []

    async def nested(depth, work):
        return await (asyncio.ensure_future(nested(depth - 1, work)) if depth else work())

    @app.workflow
    async def deep(ctx):
        limit, order = asyncio.Semaphore(2), []

        async def branch(number):
            async with limit:
                await nested(40 - number * 10, lambda: ctx.options(name=f"sleep {number}").sleep("1h"))
            order.append(number)

        tasks = [asyncio.create_task(branch(number)) for number in range(4)]
        _, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        order += [tasks.index(task) for task in pending]
        await asyncio.gather(*tasks)
        passes.append(order)
        for _ in range(3):
            await ctx.step(list, order)

    async with quorate_test(app) as env:
        run = await deep.start()
        await env.advance("3h")
        await run.get(timeout=10)
    assert (len(passes) > 3, all(order == passes[0] for order in passes)) == (True, True)


async def test_a_step_gets_the_context_variables_of_its_call(quorate_test, app):
    tenant, seen = contextvars.ContextVar("tenant", default="public"), []

    def plain():
        seen.append(tenant.get())
        tenant.set("changed")

    async def asynchronous():
        plain()

    @app.workflow
    async def export(ctx):
        tenant.set("undo")
        ctx.on_failure(plain)
        for name, function in (("acme", plain), ("globex", asynchronous)):
            tenant.set(name)
            await ctx.step(function)
        raise Fail(tenant.get())

    async with quorate_test(app):
        with pytest.raises(WorkflowFailedError, match="globex"):
            await (await export.start()).get(timeout=10)
    assert seen == ["acme", "globex", "undo"]


async def test_a_failed_step_that_nothing_awaits_fails_the_run(quorate_test, app):
    undone = []

    @app.workflow
    async def order(ctx):
        ctx.on_failure(undone.append, ctx.key)
        charge = ctx.step(fail)
        if ctx.key == "branch":
            asyncio.ensure_future(charge)  # noqa: RUF006
        await ctx.step(str, "shipped")
        if ctx.key == "restart":
            ctx.restart()
        if ctx.key == "seen":
            with contextlib.suppress(StepFailedError):
                await charge

    async with quorate_test(app):
        await (await order.start(key="seen")).get(timeout=10)
        for key in ("forgotten", "branch", "restart"):
            with pytest.raises(WorkflowFailedError, match="card declined"):
                await (await order.start(key=key)).get(timeout=10)
    assert undone == ["forgotten", "branch", "restart"]

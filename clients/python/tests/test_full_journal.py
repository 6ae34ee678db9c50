"""A run can be undone, however full its journal is."""

import asyncio
import contextlib

import pytest

from quorate_client import Fail, Quorate, Retry, WorkflowCancelledError, WorkflowFailedError, current_step
from quorate_client.testing import replay


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def cancel_when_blocked(env, run):
    await env.settle()
    info = await run.info()
    assert (info["status"], "the journal is full" in info["error"]) == ("blocked", True)
    await run.cancel()
    await run.resume()
    with pytest.raises(WorkflowCancelledError):
        await run.get(timeout=30)


async def test_undo_steps_beyond_the_limit_keep_their_order_retries_and_keys(quorate_test, app):
    attempts, keys, broken = [], set(), {2}

    async def release(seat):
        step = current_step()
        attempts.append((seat, step.attempt))
        keys.add(step.idempotency_key)
        step.emit(seat)
        if seat == 4 and step.attempt == 1:
            raise Retry(after=3600)
        if seat in broken:
            raise Fail("the box office is closed")

    @app.task(retries=0)
    async def refund():
        attempts.append("refund")

    @app.workflow
    async def book(ctx):
        ctx.on_failure(refund)
        for seat in range(10):
            ctx.on_failure(release, seat)
        await asyncio.gather(*[ctx.uuid() for _ in range(997)])
        raise Fail("sold out")

    async with quorate_test(app) as env:
        run = await book.start()
        await env.settle()
        assert attempts[-1] == (4, 1)
        await run.cancel()
        await env.advance("2h")
        info = await run.info()
        assert (info["status"], "the box office is closed" in info["error"]) == ("blocked", True)
        await replay(book, await run.journal())
        broken.clear()
        await run.resume()
        with pytest.raises(WorkflowFailedError, match="sold out"):
            await run.get(timeout=30)
        journal = await run.journal()
        await replay(book, journal)
    first = [(seat, 1) for seat in range(9, 3, -1)]
    assert attempts == [*first, (4, 2), (3, 1), (2, 1), (2, 2), (1, 1), (0, 1), "refund"]
    assert len(keys) == 10
    assert (len(journal), journal[-1]["name"], journal[-1]["status"]) == (1001, "quorate:undo", "done")


@pytest.mark.parametrize("shape", ["steps", "children", "unawaited", "swallowed", "queue"])
async def test_a_fan_out_that_does_not_fit_fails_the_run_and_starts_nothing(quorate_test, app, shape):
    events = []

    @app.task
    async def mail(number):
        events.append(number)

    @app.workflow
    async def campaign(ctx):
        async def fill(number):
            await results.put(await ctx.options(name=f"mail {number}").step(mail, number))

        ctx.on_failure(events.append, "released")
        await ctx.step(events.append, "held")
        ctx.call(mail.with_options(countdown="1h"), -1)
        await ctx.uuid()
        numbers, results = range(1100), asyncio.Queue()
        if shape == "unawaited":
            for number in numbers:
                ctx.send(mail, number)
        elif shape == "queue":
            tasks = [asyncio.create_task(fill(number)) for number in numbers]
            for _ in tasks:
                await results.get()
        elif shape == "swallowed":
            with contextlib.suppress(BaseException):
                await asyncio.gather(*[ctx.call(mail, number) for number in numbers], return_exceptions=True)
            await ctx.step(events.append, "went on")
        else:
            await asyncio.gather(*[(ctx.step if shape == "steps" else ctx.call)(mail, number) for number in numbers])

    async with quorate_test(app, replay=False):
        run = await campaign.start()
        with pytest.raises(WorkflowFailedError, match="the journal is full"):
            await run.get(timeout=30)
        await replay(campaign, await run.journal())
        assert [task["status"] for task in (await app.tasks.list())["data"]] == ["cancelled"]
    assert events == ["held", "released"]


@pytest.mark.parametrize("limit", ["entries", "bytes", "sources"])
async def test_a_cancellation_undoes_a_run_that_its_full_journal_has_blocked(quorate_test, app, limit):
    undone = []

    @app.task
    async def later(): ...

    async def page():
        return "x" * 60_000

    @app.workflow
    async def endless(ctx):
        ctx.on_failure(undone.append, "first")
        ctx.on_failure(undone.append, "second")
        ctx.call(later.with_options(countdown="1h"))
        if limit == "entries":
            await asyncio.gather(*[ctx.uuid() for _ in range(998)])
            while True:
                await ctx.uuid()
        if limit == "bytes":
            await asyncio.gather(*[ctx.step(page) for _ in range(150)])
        while True:
            await ctx.send(endless.handle(ctx.key).inbox("go"))
            await ctx.first("go", *[f"{number:0128}" for number in range(900)])

    async with quorate_test(app, replay=False) as env:
        await cancel_when_blocked(env, await endless.start())
    assert undone == ["second", "first"]


async def test_a_run_whose_children_have_overfilled_its_journal_is_undone_once(quorate_test, app):
    undone = []

    @app.task
    async def page():
        return "x" * 60_000

    @app.workflow
    async def report(ctx):
        ctx.on_failure(undone.append, "deleted")
        await asyncio.gather(*[ctx.call(page) for _ in range(150)])
        raise Fail("too long")

    async with quorate_test(app, replay=False):
        with pytest.raises(WorkflowFailedError, match="too long"):
            await (await report.start()).get(timeout=60)
    assert undone == ["deleted"]

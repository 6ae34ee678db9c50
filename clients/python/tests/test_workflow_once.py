"""Nothing that was accepted is dropped, and nothing runs twice against its declaration."""

import asyncio

import pytest

from quorate_client import Actor, Quorate, Reject, StepFailedError, current_step, current_task
from quorate_client.testing import crash_everywhere


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def test_a_signal_with_reuse_gets_a_new_run_if_the_present_one_ends(quorate_test, app):
    flushed, began, finish = [], asyncio.Event(), asyncio.Event()

    async def flush(item):
        began.set()
        await finish.wait()
        flushed.append(item)

    @app.workflow
    async def digest(ctx):
        await ctx.step(flush, await ctx.signal("item"))

    def offer(item):
        return digest.with_options(key="ada", signal=("item", item), reuse=True).start()

    async with quorate_test(app) as env:
        await offer("first")
        await began.wait()
        await offer("during the last step")
        finish.set()
        await env.settle()
        await (await offer("after the end")).get(timeout=10)
    assert flushed == ["first", "during the last step", "after the end"]


async def test_a_task_without_retries_starts_at_most_once_as_a_step(app):
    starts, rounds = [], []

    @app.task(retries=0)
    async def pay_out():
        starts.append(current_step().attempt)

    @app.workflow
    async def payroll(ctx):
        try:
            await ctx.step(pay_out)
        except StepFailedError as error:
            return "lost" if "retries=0" in error.error else error.error
        return "paid"

    async def scenario():
        starts.clear()
        run = await payroll.start()
        rounds.append((await run.get(timeout=10), len(starts)))
        assert (set(starts) <= {1}, [entry["attempts"] for entry in await run.journal()]) == (True, [1])

    await crash_everywhere(app, scenario)
    assert rounds == [("paid", 1), ("paid", 1), ("lost", 0), ("lost", 1), *[("paid", 1)] * 4]


async def test_the_sends_of_a_method_take_effect_with_its_commit(quorate_test, app):
    sent = []

    @app.task
    async def mail(text):
        sent.append(text)

    @app.workflow
    async def ship(ctx, text):
        sent.append(f"{text} {await ctx.signal('a')} {await ctx.signal('b')}")

    @app.actor
    class Log(Actor[None]):
        def add(self, text):
            sent.append(text)

    @app.actor(retries=3)
    class Cart(Actor[None]):
        def plain(self):
            mail.delay(f"{self.key} delay")
            app.sync.enqueue_all([mail.s(f"{self.key} all")])
            Log.ref("log").send(Log.add, f"{self.key} send")
            self._end()

        async def asynchronous(self):
            await mail.delay(f"{self.key} await")
            run = await ship.with_options(signal=("a", 1)).start(self.key)
            await run.signal("b", 2)
            self._end()

        def unique(self):
            mail.with_options(unique_key="one").delay("unique")

        def _end(self):
            if self.key == "rejected":
                raise Reject("no stock")
            assert current_task().attempt == 3

    async with quorate_test(app, replay=False) as env:
        for key in ("ada", "rejected"):
            for method in (Cart.plain, Cart.asynchronous):
                await Cart.ref(key).send(method)
                await env.advance("2s")
        await Cart.ref("unique").send(Cart.unique)
        await env.advance("2s")
        assert "idempotency_key=self.message_id" in (await Cart.ref("unique").info())["last_error"]
    assert sorted(sent) == ["ada 1 2", "ada all", "ada await", "ada delay", "ada send"]

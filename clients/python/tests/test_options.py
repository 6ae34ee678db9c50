"""Options mean the same in a task, in a step and in a child task."""

import asyncio
import collections

from quorate_client import Quorate


async def test_declared_options_give_the_same_attempts_in_each_place(quorate_test):
    app, attempts = Quorate("http://127.0.0.1:1"), collections.Counter()

    async def fail(place):
        raise OSError("down")

    async def hang(place):
        await asyncio.Event().wait()

    expected = {
        app.task(name="once", retries=0)(fail): 1,
        app.task(name="listed", retries=2, retry_for=(OSError,))(fail): 3,
        app.task(name="unlisted", retries=2, retry_for=(KeyError,))(fail): 1,
        app.task(name="paused", retries=2, backoff_min="9d", backoff_max="9d")(fail): 1,
        app.task(name="limited", retries=1, timeout="10ms")(hang): 2,
    }
    app.before_task(lambda task: attempts.update([(task.name, *task.args)]))

    @app.workflow
    async def both(ctx):
        steps = [ctx.step(task, "step") for task in expected]
        await asyncio.gather(*steps, *[ctx.call(task, "child") for task in expected], return_exceptions=True)

    async with quorate_test(app) as env:
        await app.enqueue_all([task.s("task") for task in expected])
        await both.start()
        await env.advance("1h")
    places = "task", "step", "child"
    assert attempts == {(task.name, place): count for task, count in expected.items() for place in places}


async def test_an_option_without_effect_on_a_child_is_logged_once(quorate_test, caplog):
    app = Quorate("http://127.0.0.1:1")

    @app.task
    async def pack(): ...

    @app.workflow
    async def deliver(ctx): ...

    @app.workflow
    async def parent(ctx):
        await ctx.options(retry_for=(OSError,)).call(pack)
        await ctx.options(retries=1).call(deliver)

    async with quorate_test(app):
        await (await parent.start()).get(timeout=60)
    assert [caplog.text.count(f"not apply to the child `{name}`") for name in ("pack", "deliver")] == [1, 1]

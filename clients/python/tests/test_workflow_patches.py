"""`ctx.patched` brings a fix to runs that are open."""

from datetime import timedelta

import pytest

from quorate_client import Quorate
from quorate_client.testing import crash_everywhere, replay


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


def release(app, version, checked):
    """Version 2 has the patch, and version 3 has only its branch."""
    app.kinds.clear()

    @app.workflow(version=version)
    async def fulfil(ctx):
        for _ in range(2):
            await ctx.signal("next")
            if version == 3 or (version == 2 and await ctx.patched("check-address")):
                await ctx.step(checked.append, ctx.key)
        await ctx.signal("end")

    return fulfil


async def test_a_patch_reaches_the_runs_that_have_not_passed_its_place(quorate_test, app):
    checked = []
    old = release(app, 1, checked)
    async with quorate_test(app) as env:
        before, after = await old.start(key="before"), await old.start(key="after")
        await after.signal("next")
        await env.settle()
        new = release(app, 2, checked)
        for run in (before, before, after):
            await run.signal("next")
        await env.settle()
        assert checked == ["before", "before"]

        old.register()
        await before.signal("end")
        while "next_attempt_at" not in (info := await before.info()):
            assert info["status"] in ("queued", "running")
        new.register()
        await after.signal("end")
        await env.advance("1m")
        assert [(await run.info())["status"] for run in (before, after)] == ["succeeded"] * 2
        await replay(release(app, 3, checked), await before.journal())


async def test_a_patch_is_the_same_after_any_crash(app):
    @app.workflow
    async def twice(ctx):
        first = await ctx.patched("fix")
        with pytest.raises(TypeError, match="awaited"):
            bool(ctx.patched("fix"))
        await ctx.step(str, first)
        return first and await ctx.patched("fix")

    async def scenario():
        assert await (await twice.start()).get(timeout=10) is True

    await crash_everywhere(app, scenario)


def with_burst(app, has_patch, lines):
    app.kinds.clear()

    @app.workflow
    async def payout(ctx):
        due = await ctx.now() + timedelta(days=1)
        first, second, third = ctx.sleep(due), ctx.sleep(due), ctx.signal("third")
        await first
        if not ctx.is_replaying:
            lines.append("after the first")
        is_patched = has_patch and await ctx.patched("check")
        await second
        await third
        await ctx.step(str, is_patched)
        await ctx.signal("end")
        return is_patched

    return payout


@pytest.mark.parametrize("begins_with_patch", [True, False])
async def test_outcomes_that_arrive_together_are_no_replay(quorate_test, app, begins_with_patch):
    lines = []
    payout = with_burst(app, begins_with_patch, lines)
    async with quorate_test(app) as env:
        run = await payout.start()
        await env.advance("2d")
        await run.signal("third")
        await env.settle()
        with_burst(app, True, lines)
        await run.signal("end")
        assert await run.get(timeout=60) is begins_with_patch
    assert lines == ["after the first"]

"""`crash_everywhere` and `replay`."""

import json

import pytest

from quorate_client import Actor, Quorate, current_step
from quorate_client.testing import ReplayError, crash_everywhere, replay


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def test_a_crash_repeats_only_an_unrecorded_step_and_no_send(app):
    charges, rounds = [], []

    async def charge():
        charges.append(current_step().idempotency_key)

    @app.actor
    class Counter(Actor[int]):
        def initial(self):
            return 0

        def add(self):
            self.state += 1

    @app.workflow
    async def pay(ctx):
        await ctx.step(charge)
        ctx.send(Counter.ref("paid").method(Counter.add))

    async def scenario(env):
        charges.clear()
        await (await pay.start()).get(timeout=10)
        await env.settle()
        assert (len(set(charges)), await Counter.ref("paid").state()) == (1, 1)
        rounds.append(len(charges))

    assert await crash_everywhere(app, scenario) == 3
    # Only the crash before the first commit loses the step.
    assert rounds == [1, 2, 1, 1, 1, 1, 1, 1]


async def test_a_crash_finds_a_step_that_is_not_idempotent(app):
    charges = []

    @app.workflow
    async def pay(ctx):
        await ctx.step(lambda: charges.append(1))

    async def scenario():
        charges.clear()
        await (await pay.start()).get(timeout=10)
        assert len(charges) == 1

    with pytest.raises(AssertionError) as raised:
        await crash_everywhere(app, scenario)
    assert "before commit 1" in raised.value.__notes__[0]


async def test_replay_compares_code_with_a_stored_journal_and_runs_no_step(quorate_test, app):
    calls = []

    async def label(order_id):
        calls.append(order_id)

    async def review(order_id): ...

    @app.workflow
    async def fulfil(ctx, order_id):
        await ctx.step(label, f"{ctx.key} {order_id}")
        await ctx.signal("picked")

    async with quorate_test(app) as env:
        run = await fulfil.start("ord_1", key="k")
        await env.settle()
        journal = json.loads(json.dumps(await run.journal()))
        page = await app.caller.read(dict, "/v1/workflows/fulfil/k/journal")

    @app.workflow(version=2)
    async def changed(ctx, order_id):
        if change == "inserted" or (change == "guarded" and ctx.version >= 2):
            await ctx.step(review, order_id)
        await ctx.step(label, f"{ctx.key} {order_id}")
        if change != "shortened":
            await ctx.signal("picked" if change != "broken" else {}["name"])

    await replay(fulfil, journal)
    await replay(fulfil, page, key="k")
    change = "guarded"
    await replay(changed, journal)
    errors = {"inserted": "`review:1`.*`label:1`", "shortened": "`signal:picked:1`", "broken": "KeyError"}
    for change in errors:
        with pytest.raises(ReplayError, match=errors[change]):
            await replay(changed, journal)
    with pytest.raises(ValueError, match="lacks the run's input"):
        await replay(fulfil, page["data"])
    assert calls == ["k ord_1"]

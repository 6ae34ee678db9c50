"""Inputs and results of up to 2 MiB, and a codec for larger or secret values."""

import asyncio
import base64
import json
import random
import uuid

import pytest

from quorate_client import Actor, CodecError, ConflictError, Quorate, WorkflowFailedError, current_step
from quorate_client.testing import crash_everywhere, replay

LIMIT = 2 * 1024 * 1024


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=30)


def noise(size, seed=0):
    """Text that compression hardly shortens."""
    return base64.b64encode(random.Random(seed).randbytes(size)).decode()[:size]


class Bucket:
    """Keeps each value under a new name, as encryption gives it a new form each time."""

    def __init__(self):
        self.values = {}

    async def encode(self, value):
        await asyncio.sleep(0)
        self.values[name := uuid.uuid4().hex] = json.dumps(value)
        return {"in": name}

    async def decode(self, data):
        return json.loads(self.values[data["in"]])


@pytest.mark.parametrize("text", ["x" * (LIMIT - 20), noise(LIMIT - 20)], ids=["compressible", "random"])
async def test_the_largest_value_enters_and_leaves_a_run(quorate_test, app, text, caplog):
    calls = []

    async def reverse(text):
        calls.append(len(text))
        return text[::-1]

    @app.workflow
    async def echo(ctx, text):
        reversed_text = await ctx.step(reverse, text)
        await ctx.sleep("1ms")
        return reversed_text

    async with quorate_test(app, replay=False):
        run = await echo.start(text, key="a")
        await echo.start(text, key="a")
        is_same = await run.get(timeout=60) == text[::-1]
        assert (is_same, len(calls), (await run.info())["unread_signals"]) == (True, 1, 0)
        assert "was interrupted" not in caplog.text
        await replay(echo, await run.journal())
        with pytest.raises(ConflictError):
            await echo.start(text[1:], key="a")
        with pytest.raises(ValueError, match=str(LIMIT)):
            await echo.start(text + "x" * 20)


async def test_a_child_gets_an_input_that_is_larger_than_a_commit_after_any_crash(app):
    text = noise(400_000)

    @app.workflow
    async def child(ctx, given):
        assert given == text

    @app.workflow
    async def parent(ctx):
        await ctx.send(child.with_options(key="only"), text)

    async def scenario(env):
        await (await parent.start()).get(timeout=30)
        # The parent may end before its child exists.
        await env.settle()
        await child.handle("only").get(timeout=30)
        assert (await child.handle("only").info())["unread_signals"] == 0

    await crash_everywhere(app, scenario)


async def test_large_values_reach_a_restart_and_an_actor(quorate_test, app):
    @app.workflow
    async def again(ctx, given):
        return given or ctx.restart(await ctx.step(noise, 400_000))

    @app.actor
    class Starter(Actor[bool]):
        def begin(self):
            self.send(again, None, notify=self.done)

        def done(self, end):
            self.state = end["value"] == noise(400_000)

    async with quorate_test(app) as env:
        await Starter.ref("a").send(Starter.begin)
        await env.settle()
        assert await Starter.ref("a").state() is True


async def test_a_parent_keeps_the_large_result_of_a_child_that_is_deleted(quorate_test, app):
    @app.workflow
    async def child(ctx):
        return noise(100_000)

    @app.workflow
    async def parent(ctx):
        text = await ctx.call(child.with_options(key="gone"))
        await ctx.signal("go")
        return text == noise(100_000)

    async with quorate_test(app) as env:
        run = await parent.start()
        await env.settle()
        await child.handle("gone").delete()
        await run.signal("go")
        assert await run.get(timeout=10) is True


async def test_a_run_fails_if_its_input_never_arrives_and_a_lookalike_stays_as_it_is(quorate_test, app):
    envelope = {"$quorate": "large", "bytes": 100_000, "hash": "ab", "pieces": 2}

    @app.workflow
    async def echo(ctx):
        return await ctx.step(dict, await ctx.signal("value"))

    async with quorate_test(app) as env:
        assert await (await echo.with_options(signal=("value", envelope)).start()).get(timeout=10) == envelope
        await app.caller.write(dict, "PUT", "/v1/workflows/echo/half", {"input": envelope})
        await env.advance("2h")
        with pytest.raises(WorkflowFailedError, match="incomplete"):
            await echo.handle("half").get(timeout=10)


async def test_a_codec_sees_every_value_and_the_cluster_none(quorate_test):
    app, secret = Quorate("http://127.0.0.1:1", codec=Bucket()), "secret" * 400_000

    @app.task
    def echo(text):
        return text

    @app.actor
    class Vault(Actor[list]):
        def initial(self):
            return []

        def add(self, text):
            self.state.append(text if isinstance(text, str) else text["value"])
            if len(self.state) == 1:
                self.send(echo, text, notify=self.add)
                self.schedule("later", "1h", self.add, text)
            return text

    @app.workflow
    async def child(ctx, text):
        return text

    def step(text):
        current_step().emit(text[:6])
        return text

    @app.workflow
    async def flow(ctx, text, is_first=True):
        if is_first:
            ctx.restart(text, is_first=False)
        await ctx.send(flow.handle(ctx.key).inbox("own"), text)
        await ctx.send(Vault.ref("a").method(Vault.add), text)
        got = [ctx.step(step, text), ctx.call(echo, text), ctx.call(child, text), ctx.signal("own"), ctx.signal("go")]
        return text if set(await asyncio.gather(*got)) == {text} else None

    async with quorate_test(app, replay=False) as env:
        run = await flow.with_options(signal=("go", secret)).start(secret, key="a")
        results = [await run.get(timeout=30), await Vault.ref("a").call(Vault.add, secret)]
        results += [await asyncio.to_thread(lambda: echo.delay(secret).wait(30))]
        results += [await one.get(timeout=30) for one in await app.enqueue_all([echo.s(secret), echo.s(text=secret)])]
        await env.advance("2h")
        results += await Vault.ref("a").state()
        assert [result == secret for result in results] == [True] * 9
        assert [item.value async for item in run.output()] == ["secret"]
        await replay(flow, await run.journal())
        for _ in range(2):
            await child.start("secret", key="twice")
        with pytest.raises(ConflictError):
            await child.start("other", key="twice")
        paths = ("tasks", "actors/Vault/a", *(f"workflows/flow/a{end}" for end in ("", "/journal", "/output")))
        assert "secret" not in json.dumps([await app.caller.read(dict, f"/v1/{path}") for path in paths])
        with pytest.raises(CodecError, match="has none"):
            await asyncio.to_thread(Quorate(env.url).workflow(flow.function).handle("a").wait, 10)

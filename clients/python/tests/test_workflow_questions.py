"""A caller asks a run, and gets its reply."""

import asyncio

import pytest

from quorate_client import ConflictError, Question, Quorate, Reject
from quorate_client.testing import crash_everywhere


class Wrapping:
    async def encode(self, value):
        return [value]

    async def decode(self, data):
        return data[0]


@pytest.mark.parametrize("codec", [None, Wrapping()])
async def test_a_question_gets_a_reply_a_rejection_or_the_end_of_the_run(quorate_test, codec):
    app = Quorate("http://127.0.0.1:1", timeout=10, codec=codec)

    @app.workflow
    async def approval(ctx):
        await ctx.signal("open")
        while (question := await ctx.question("approve", timeout="2d")).data["by"] != "ada":
            await question.reject("only ada may approve")
        await question.reply({"ok": True})
        _, last = await ctx.first("never", "last")
        return isinstance(last, Question) and last.data

    async with quorate_test(app):
        run = await approval.start()
        with pytest.raises(TimeoutError, match="has not answered `approve`"):
            await run.ask("approve", {"by": "bob"}, timeout=0, idempotency_key="bob")
        await run.signal("approve", {"by": "an ordinary signal"})
        await run.signal("open")
        with pytest.raises(Reject, match="only ada"):
            await run.ask("approve", {"by": "bob"}, idempotency_key="bob")
        assert await asyncio.to_thread(run.ask, "approve", {"by": "ada"}, timeout=30) == {"ok": True}
        for _ in range(2):
            with pytest.raises(ConflictError):
                await run.ask("last", 7)
        assert (await run.get(timeout=10), len(await run.journal())) == (7, 8)


async def test_each_question_is_taken_once_after_any_crash_and_across_restarts():
    app = Quorate("http://127.0.0.1:1", timeout=10)

    @app.workflow
    async def total(ctx, before):
        question = await ctx.question("add")
        await question.reply(before + question.data)
        if not before:
            ctx.restart(question.data)

    async def scenario():
        run = await total.start(0)
        assert [await run.ask("add", number) for number in (2, 3)] == [2, 5]
        await run.get(timeout=10)

    await crash_everywhere(app, scenario)

"""Steps emit values, and clients stream them."""

import asyncio
import json

import httpx
import pytest

from quorate_client import NotFoundError, Quorate, current_step
from quorate_client.testing import crash_everywhere


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


async def test_a_reader_gets_values_while_the_step_runs_and_goes_on_from_a_cursor(quorate_test, app):
    was_read = asyncio.Event()

    async def answer():
        current_step().emit("first")
        await was_read.wait()
        for number in range(2500):
            current_step().emit(number)

    def plain():
        current_step().emit({"from": "a thread"})
        for wrong, error in (({1}, TypeError), ("x" * 70_000, ValueError)):
            with pytest.raises(error):
                current_step().emit(wrong)

    @app.workflow
    async def chat(ctx):
        await ctx.step(answer)
        await ctx.sleep("1ms")
        await ctx.options(retries=0).step(plain)
        return "done"

    async with quorate_test(app):
        run, items = await chat.start(), []
        async for item in run.output():
            items.append(item)
            was_read.set()
        assert [item.value for item in items] == ["first", *range(2500), {"from": "a thread"}]
        assert {(item.step, item.execution) for item in items} == {("answer:1", 1), ("plain:1", 1)}
        assert await asyncio.to_thread(list, run.output(after=items[7].cursor)) == items[8:]
        [end] = [item async for item in run.output(after=items[-1].cursor, events=True)]
        assert (end.type, end.status, end.value, len(await run.journal())) == ("end", "succeeded", "done", 3)


async def test_server_sent_events_go_on_after_the_last_event_id_and_end_with_the_run(quorate_test, app):
    @app.workflow
    async def chat(ctx):
        for _ in range(2):
            await ctx.step(lambda text: current_step().emit(text), await ctx.signal("say"))

    async def events(url, last, said=None):
        headers = {"accept": "text/event-stream", "last-event-id": last}
        async with httpx.AsyncClient() as client, client.stream("GET", url, headers=headers) as response:
            await (run.signal("say", said) if said else asyncio.sleep(0))
            lines = [line async for line in response.aiter_lines()]
        return response.status_code, [json.loads(line[5:]) for line in lines if line.startswith("data:")]

    async with quorate_test(app) as env:
        run = await chat.with_options(signal=("say", "a\nb")).start()
        url = f"{env.url}/v1/workflows/chat/{run.key}/output"
        _, items = await events(url, "", said="c")
        assert [(item["type"], item["value"]) for item in items] == [("output", "a\nb"), ("output", "c"), ("end", None)]
        assert await events(url, items[0]["cursor"]) == (200, items[1:])
        assert await events(url, items[-1]["cursor"]) == (204, [])
        assert await events(url, "no cursor") == (400, [])


async def test_a_reader_that_obeys_retry_has_the_right_text_after_any_crash(app):
    retries = []

    async def answer():
        current_step().emit("a")
        await asyncio.sleep(0.01)
        current_step().emit("b")

    @app.workflow
    async def chat(ctx):
        await ctx.step(answer)

    async def scenario():
        text = ""
        async for item in (await chat.start()).output(events=True):
            text = "" if item.type == "retry" else text + (item.value or "")
            retries.append(item.type == "retry")
        assert text == "ab"

    await crash_everywhere(app, scenario)
    assert any(retries)


async def test_a_replay_does_not_report_its_progress_again(quorate_test, app):
    @app.workflow
    async def review(ctx):
        for stage in ("draft", "final", "draft"):
            ctx.progress(stage)
            await ctx.sleep("1d")
            await ctx.sleep("1d")

    async with quorate_test(app) as env:
        run = await review.start()
        await env.advance("7d")
        reported = [item.value async for item in run.output(events=True) if item.type == "progress"]
        assert reported == ["draft", "final", "draft"]


async def test_an_erasure_leaves_no_output_no_reply_and_no_successor(quorate_test, app):
    @app.workflow
    async def chat(ctx):
        await ctx.step(lambda: current_step().emit("personal"))
        await (await ctx.question("name")).reply("personal")
        await ctx.signal("never")

    async with quorate_test(app) as env:
        run = await chat.start(key="ada")
        assert await run.ask("name") == "personal"
        await chat.with_options(key="ada", signal=("held", "personal"), reuse=True).start()
        erasure = await app.erasures.create(workflows=[{"kind": "chat", "key": "ada"}])
        while (await app.erasures.get(erasure["id"]))["status"] != "done":
            await env.advance("next")
        for path in ("", "/output", "/replies/1"):
            with pytest.raises(NotFoundError):
                await app.caller.read(dict, f"/v1/workflows/chat/ada{path}")

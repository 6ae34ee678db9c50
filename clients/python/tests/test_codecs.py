"""A slow or failing codec costs no finished work, and holds up no other work."""

import asyncio
import collections
import itertools
import json
import types
from datetime import date
from typing import Any

import pydantic
import pytest

import encoded
from conftest import wait_until
from quorate_client import Actor, ChildFailedError, CodecError, Quorate, StepFailedError, current_step
from quorate_client.values.envelopes import CONCURRENT_MAX, each
from quorate_client.worker import codec_retries, functions
from quorate_client.worker.leased import Leased
from quorate_client.worker.runs import cache, output


class Store:
    """`errors` has the number of calls that fail for a value, and `gates` has the event for which it waits."""

    def __init__(self):
        self.calls, self.errors, self.gates = 0, collections.Counter(), {}

    async def encode(self, value):
        return await self.transfer("encode", json.dumps(value))

    async def decode(self, text):
        return json.loads(await self.transfer("decode", text))

    async def transfer(self, way, text):
        self.calls += 1
        for word, gate in self.gates.items():
            if word in text:
                await gate.wait()
        for failing_way, word in +self.errors:
            if failing_way == way and word in text:
                self.errors[way, word] -= 1
                raise ConnectionResetError("the store is down")
        return await asyncio.to_thread(str, text)


class Booking(pydantic.BaseModel):
    details: dict[str, Any]


@pytest.fixture
def store():
    return Store()


@pytest.fixture
def coded(store):
    return Quorate("http://127.0.0.1:1", codec=store)


@pytest.fixture
def encoded_lab(lab, monkeypatch):
    monkeypatch.setenv("WORK_FOLDER", str(lab.folder))
    lab.app.caller.codec = encoded.Files()
    return lab


@pytest.mark.both_children
def test_a_plain_task_and_its_hook_use_a_codec_with_io_in_a_worker(encoded_lab):
    encoded_lab.worker(module="encoded")
    assert encoded_lab.send(encoded.shout, "mug").wait(timeout=60) == "MUG"
    wait_until(lambda: encoded_lab.notes("hooks") == ["mug: MUG"], "the hook has run")


def test_the_fixture_runs_the_same_task_alike(quorate_test, tmp_path, monkeypatch):
    monkeypatch.setenv("WORK_FOLDER", str(tmp_path))
    with quorate_test(encoded.app) as env:
        assert encoded.shout.delay("mug").wait(timeout=60) == "MUG"
        env.settle()
    assert (tmp_path / "hooks").read_text() == "mug: MUG\n"


def test_a_timeout_limits_the_function_and_not_the_codec(encoded_lab):
    lab = encoded_lab
    lab.worker(module="encoded")
    held = lab.send(encoded.limited, "held")
    lab.started("held")
    assert "took longer than" in lab.error(lab.send(encoded.stubborn)), "a later task has used up the same timeout"
    lab.open("gate")
    assert held.wait(timeout=60) == "HELD"


async def test_passing_errors_repeat_no_function(quorate_test, coded, store, monkeypatch):
    monkeypatch.setattr(codec_retries, "RETRY_BEFORE_WORK_SECONDS", codec_retries.RETRY_SECONDS)
    calls = []

    @coded.task(retries=0)
    def work(name):
        calls.append(name)
        return f"{name} done"

    def stream():
        current_step().emit("token")
        return work("stream")

    @coded.actor
    class Desk(Actor[str]):
        def take(self, name):
            self.state = work(name)

    @coded.workflow
    async def trip(ctx):
        await ctx.send(Desk.ref("a").method(Desk.take), "actor")
        return [await ctx.step(work, "step"), await ctx.call(work, "child"), await ctx.step(stream)]

    words = '"actor"', '"child"', "step done", "child done"
    store.errors.update({(way, word): 2 for way in ("encode", "decode") for word in words})
    store.errors.update({("encode", word): 2 for word in ("token", "actor done", '["step done"')})
    async with quorate_test(coded) as env:
        assert await (await trip.start()).get(timeout=60) == ["step done", "child done", "stream done"]
        await env.settle()
    assert (sorted(calls), +store.errors) == (["actor", "child", "step", "stream"], {})


async def test_a_lasting_error_blocks_the_run_and_undoes_nothing(quorate_test, coded, store, monkeypatch):
    monkeypatch.setattr(codec_retries, "RETRY_SECONDS", 0.0)
    calls = []

    @coded.task(retries=0)
    def book(held=None) -> Booking:
        return Booking(details={"until": date(2031, 5, 1)})

    @coded.workflow
    async def trip(ctx, way):
        ctx.on_failure(calls.append, "undo")
        ways = {
            "step": lambda: ctx.step(book.function),
            "once": lambda: ctx.step(book),
            "child": lambda: ctx.call(book),
            "size": lambda: ctx.step("x".zfill, 2_100_000),
            "store": lambda: ctx.step(str, "refused"),
            "argument": lambda: ctx.send(book, "refused"),
        }
        await asyncio.gather(ctx.step(calls.append, way), ways[way]())

    reasons = dict.fromkeys(("step", "once", "child"), "Booking.details.until")
    reasons |= dict.fromkeys(("store", "argument"), "the store is down") | {"size": "the limit is"}
    store.errors["encode", "refused"] = 1000
    async with quorate_test(coded) as env:
        runs = {way: await trip.start(way) for way in reasons}
        await env.settle()
        for way, run in runs.items():
            info = await run.info()
            assert (info["status"], reasons[way] in info["error"]) == ("blocked", True), info
        store.errors.clear()
        for way in ("store", "argument"):
            await runs[way].resume()
            await runs[way].get(timeout=60)
    assert sorted(calls) == sorted(reasons)


async def test_a_lasting_error_repeats_no_task_and_no_step_that_starts_once(quorate_test, coded, store, monkeypatch):
    monkeypatch.setattr(codec_retries, "RETRY_SECONDS", 0.0)
    calls = []

    @coded.task
    def book():
        calls.append("book")
        return "refused"

    @coded.workflow
    async def trip(ctx):
        try:
            await (ctx.call(book) if ctx.key == "child" else ctx.step(book.with_options(retries=0)))
        except (ChildFailedError, StepFailedError) as error:
            await ctx.step(calls.append, "caught")
            return error.is_work_done

    store.errors["encode", "refused"] = 1000
    async with quorate_test(coded) as env:
        once = await trip.start(key="once")
        await env.settle()
        assert ((await once.info())["status"], calls) == ("blocked", ["book"])
        await once.resume()
        assert await once.get(timeout=60)
        assert await (await trip.start(key="child")).get(timeout=60)
    assert calls == ["book", "caught"] * 2


@pytest.mark.parametrize(("retries", "repeats"), [(0, 1), (2, 3), (50, codec_retries.ATTEMPTS_MAX)])
async def test_the_retries_of_a_task_lengthen_the_time_for_its_encoding(coded, store, monkeypatch, retries, repeats):
    clock = itertools.count(step=codec_retries.RETRY_SECONDS)
    monkeypatch.setattr(codec_retries, "time", types.SimpleNamespace(monotonic=lambda: next(clock)))
    monkeypatch.setattr(codec_retries, "PAUSE_MIN_SECONDS", 0.0)

    @coded.task
    async def book():
        return "refused"

    store.errors["encode", "refused"] = 1000
    leased = Leased("tsk_default.1", "default", {"task": "book"}, 1, "", 0.0, attempts_max=retries + 1)
    outcome = await asyncio.create_task(functions.run(coded.functions, leased, None))
    assert (outcome.retry, store.calls) == (False, 1 + repeats)


async def test_each_value_of_a_run_is_encoded_and_decoded_once(quorate_test, coded, store):
    @coded.workflow
    async def count(ctx):
        for number in range(30):
            await ctx.step(str, number)
            await ctx.sleep("20ms")

    async with quorate_test(coded, replay=False):
        await (await count.start()).get(timeout=60)
    assert store.calls == 2 * 31


async def test_a_value_that_waits_or_fails_holds_up_no_other(quorate_test, coded, store):
    gate = store.gates["slow"] = asyncio.Event()
    store.errors["encode", "refused"] = 1
    echo = coded.task(name="echo")(lambda text: text)

    async def open_gate():
        gate.set()

    @coded.workflow
    async def both(ctx):
        slow = ctx.step(str, "slow")
        await ctx.step(str, "quick")
        await ctx.step(open_gate)
        return await slow

    async with quorate_test(coded):
        slow, refused, quick = map(echo.delay, ("slow", "refused", "quick"))
        with pytest.raises(CodecError):
            await refused
        assert await quick.get(timeout=60) == "quick"
        assert await (await both.start()).get(timeout=60) == await slow.get(timeout=60) == "slow"


async def test_output_arrives_while_a_step_emits_faster_than_the_codec_works(quorate_test, coded, monkeypatch):
    monkeypatch.setattr(output, "PAUSE_SECONDS", 0.0)
    is_read, encoding = asyncio.Event(), asyncio.Queue()

    async def encode(value):
        """Returns only when the step has emitted its next value."""
        if value == "token" and not is_read.is_set():
            encoding.put_nowait(None)
            for _ in range(10):
                await asyncio.sleep(0)
        return json.dumps(value)

    async def stream():
        while not is_read.is_set():
            current_step().emit("token")
            await encoding.get()

    @coded.workflow
    async def chat(ctx):
        await ctx.step(stream)

    async def read(run):
        async for _ in run.output():
            is_read.set()
            encoding.put_nowait(None)

    coded.caller.codec.encode = encode
    async with quorate_test(coded):
        await asyncio.wait_for(read(await chat.start()), 60)
    assert is_read.is_set()


async def test_the_values_of_a_list_are_converted_together_up_to_a_limit(store):
    running, counts = set(), []

    async def convert(_, number):
        running.add(number)
        counts.append(len(running))
        await asyncio.sleep(0)
        running.remove(number)
        return number

    assert await each(convert, store, range(50)) == list(range(50))
    assert max(counts) == CONCURRENT_MAX


def test_a_full_cache_drops_the_value_that_was_not_used_for_longest():
    values, run = cache.RunCache(), Leased("w:trip:a", "trip", {"instance": 1}, 1, "", 0.0)
    for name in (b"a", b"b", b"c"):
        values.put(run, name, bytes(cache.BYTES_MAX // 3))
        values.get(run, b"a")
    assert [values.get(run, name) is not None for name in (b"a", b"b", b"c")] == [True, False, True]

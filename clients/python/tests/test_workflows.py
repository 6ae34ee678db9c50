"""The promises of workflows, on a real node whose clock the tests move."""

import asyncio
import collections
import time
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal

import httpx
import pytest

from quorate_client import (
    Cancelled,
    ChildFailedError,
    ConflictError,
    Fail,
    Quorate,
    Retry,
    StepFailedError,
    WorkflowCancelledError,
    WorkflowFailedError,
    current_step,
    current_task,
)


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


@dataclass
class Label:
    price: Decimal
    sizes: tuple[int, int]


@dataclass(frozen=True)
class Failing:
    unhashable: list

    def __call__(self):
        raise OSError("down")


async def status(run):
    return (await run.info())["status"]


async def test_a_workflow_waits_for_a_week_without_a_worker_and_repeats_no_step(quorate_test, app):
    calls, seen = [], []

    def buy_label(price: Decimal) -> Label:
        calls.append("label")
        return Label(price, (1, 2))

    async def untyped():
        return (1, 2)

    @app.task
    async def notify(way: str) -> str:
        calls.append(way)
        return way.upper()

    @app.workflow
    async def fulfil(ctx, price: Decimal) -> Label:
        label = await ctx.step(buy_label, price)
        seen.append((await ctx.step(untyped), await ctx.uuid(), began := await ctx.now()))
        ctx.progress({"picked_by": await ctx.signal("picked", timeout="2d")})
        assert await asyncio.gather(*[ctx.call(notify, way) for way in ("mail", "sms")]) == ["MAIL", "SMS"]
        await ctx.sleep("7d")
        assert await ctx.now() - began >= timedelta(days=7)
        return label

    # One place serves the workflow and its children.
    async with quorate_test(app, concurrency=1) as env:
        run = await fulfil.start(Decimal("1.10"), key="ord_1")
        await env.settle()
        assert {"type": "signal", "name": "picked"} in (await run.info())["waiting_for"]
        await fulfil.handle("ord_1").signal("picked", "ada")
        await env.advance("6d")
        info = await run.info()
        assert (info["status"], info["progress"], "worker" in info) == ("waiting", {"picked_by": "ada"}, False)
        await env.advance("2d")
        assert await run.get(timeout=10) == Label(Decimal("1.10"), (1, 2))
        assert sorted(calls) == ["label", "mail", "sms"]
        assert (seen[0][0], len(seen) > 2, all(one == seen[0] for one in seen)) == ([1, 2], True, True)

        assert (await fulfil.start(Decimal("1.10"), key="ord_1")).key == "ord_1"
        with pytest.raises(ConflictError):
            await fulfil.start(Decimal("2"), key="ord_1")
        assert [one["key"] for one in (await app.runs.workflows(kind="fulfil", code_version=1))["data"]] == ["ord_1"]


async def test_advance_covers_sleeps_that_add_up_to_its_duration(quorate_test, app):
    @app.workflow
    async def daily(ctx):
        for day in range(4):
            await ctx.sleep("1d")
            ctx.progress(day + 1)

    async with quorate_test(app) as env:
        run = await daily.start()
        await env.advance("3d")
        assert (await run.info())["progress"] == 3


async def test_a_step_is_retried_with_one_key_between_the_hooks(quorate_test, app):
    attempts, hooked = collections.defaultdict(list), []
    app.after_task(lambda task, error: hooked.append((task.name, type(error).__name__)))

    async def flaky(how):
        step = current_step()
        attempts[how].append((step.attempt, step.idempotency_key))
        if how == "hangs":
            await asyncio.Event().wait()
        if how == "large":
            return "x" * 2_100_000
        if how != "recovers" or step.attempt < 3:
            raise {"recovers": Retry(after="1d"), "final": Fail("no stock")}.get(how, OSError("down"))
        return "ok"

    @app.workflow
    async def retried(ctx):
        results = await asyncio.gather(
            ctx.step(flaky, "recovers"),
            ctx.options(retries=2, backoff_min="1h").step(flaky, "exhausts"),
            ctx.options(retry_for=(KeyError,)).step(flaky, "other"),
            ctx.options(retries=0, timeout="10ms").step(flaky, "hangs"),
            ctx.step(flaky, "final"),
            ctx.step(flaky, "large"),
            return_exceptions=True,
        )
        return [one.error if isinstance(one, StepFailedError) else one for one in results]

    async with quorate_test(app) as env:
        run = await retried.start()
        await env.advance("3d")
        results = await run.get(timeout=10)
    for result, text in zip(
        results, ("ok", "OSError: down", "down", "longer than", "no stock", "2097152"), strict=True
    ):
        assert text in result
    assert [[number for number, _ in one] for one in attempts.values()] == [[1, 2, 3], [1, 2, 3], [1], [1], [1], [1]]
    assert len({key for one in attempts.values() for _, key in one}) == 6
    assert (len(hooked), hooked[-1]) == (10, ("flaky", "NoneType"))


async def test_early_signals_are_kept_in_order_and_a_race_is_decided_once(quorate_test, app):
    @app.workflow
    async def vote(ctx):
        await ctx.sleep("1h")
        taken = [await ctx.first("no", "yes"), await ctx.signal("no"), await ctx.signal("yes")]
        try:
            await ctx.first("never", timeout="1d")
        except TimeoutError:
            return [*taken, "timeout"]

    async with quorate_test(app) as env:
        run = await vote.with_options(signal=("yes", 1)).start()
        for name, data in (("no", 2), ("yes", 3), ("yes", 4)):
            await run.signal(name, data)
        await env.advance("2d")
        assert await run.get(timeout=10) == [[1, 1], 2, 3, "timeout"]
        assert (await run.info())["unread_signals"] == 1
        with pytest.raises(ConflictError):
            await run.signal("yes")


async def test_children_start_once_and_end_with_their_parent_unless_detached(quorate_test, app):
    started = []

    @app.task(retries=0)
    async def halve(number: int) -> int:
        started.append(number)
        assert number % 2 == 0, "odd"
        return number // 2

    @app.workflow(lanes=2)
    async def nap(ctx, days: int) -> Decimal:
        await ctx.sleep(timedelta(days=days))
        return Decimal(days)

    @app.workflow
    async def parent(ctx):
        await ctx.send(nap.with_options(key="detached"), 5)
        slow, unwanted = ctx.call(nap.with_options(key="slow"), 9), ctx.call(nap, 9)
        assert await ctx.first(slow, ctx.call(nap, 1)) == (1, Decimal(1))
        unwanted.cancel()
        ends = await asyncio.gather(ctx.call(halve, 4), ctx.call(halve, 3), unwanted, return_exceptions=True)
        return [type(end).__name__ for end in ends], str(ends[1])

    async with quorate_test(app) as env:
        run = await parent.start()
        await env.advance("2d")
        kinds, error = await run.get(timeout=10)
        assert (kinds, "odd" in error) == (["int", ChildFailedError.__name__, ChildFailedError.__name__], True)
        assert sorted(started) == [3, 4]
        assert [await status(nap.handle(key)) for key in ("slow", "detached")] == ["cancelled", "waiting"]


async def test_a_fan_out_may_be_larger_than_one_commit_and_one_lease_but_not_than_the_journal(quorate_test, app):
    calls = []

    @app.workflow
    async def too_wide(ctx):
        await asyncio.gather(*[ctx.step(calls.append, 1) for _ in range(1001)])

    @app.workflow
    async def wide(ctx):
        async def large(number):
            return str(number) * 60_000

        parts = await asyncio.gather(*[ctx.step(large, number) for number in range(10)])
        await asyncio.gather(*[ctx.uuid() for _ in range(510)])
        await ctx.sleep("1h")
        return sum(map(len, parts))

    async with quorate_test(app, replay=False) as env:
        run, refused = await wide.start(), await too_wide.start()
        await env.advance("2h")
        assert await run.get(timeout=10) == 600_000
        assert len(await run.journal()) == 521
        info = await refused.info()
        assert (info["status"], "journal-full" in info["error"], calls) == ("blocked", True, [])


async def test_a_cancellation_is_met_once_after_the_running_step(quorate_test, app):
    events, began, finish = [], asyncio.Event(), asyncio.Event()

    async def note(text):
        events.append(text)

    async def slow():
        began.set()
        await finish.wait()
        events.append("slow")

    @app.workflow
    async def cancelled_in_step(ctx):
        await ctx.step(slow)
        try:
            await ctx.step(note, "skipped")
        except Cancelled:
            await ctx.sleep("1h")
            await ctx.step(note, "cleaned up")
        return "caught"

    @app.workflow
    async def only_step(ctx):
        await ctx.step(finish.wait)
        return "unaware"

    async with quorate_test(app) as env:
        runs = [await only_step.start(), await cancelled_in_step.start()]
        await began.wait()
        while await status(runs[0]) != "running":
            pass
        for run in runs:
            await run.cancel()
        finish.set()
        await env.advance("2h")
        assert [await run.get(timeout=10) for run in runs] == ["unaware", "caught"]
        assert events == ["slow", "cleaned up"]
        assert [entry["status"] for entry in await runs[1].journal()] == ["done", "cancelled", "done", "done"]


async def test_an_operation_that_is_not_awaited_does_not_swallow_a_cancellation(quorate_test, app):
    @app.workflow
    async def child(ctx):
        await ctx.signal("never")

    @app.workflow
    async def parent(ctx):
        started = ctx.call(child)
        await (ctx.first(started, "never") if ctx.key == "first" else ctx.signal("never"))

    async with quorate_test(app) as env:
        runs = [await parent.with_options(delay="1h").start(key=key) for key in ("first", "signal")]
        for run in runs:
            await run.cancel()
        await env.settle()
        assert [run["status"] for run in (await app.runs.workflows())["data"]] == ["cancelled"] * 4


async def test_failures_are_undone_last_first_and_parking_undoes_nothing(quorate_test, app):
    undone = collections.defaultdict(list)

    async def undo(key, what):
        undone[key].append(what)

    @app.task(retries=0)
    async def broken():
        raise OSError("down")

    @app.workflow(deadline="3d")
    async def saga(ctx):
        ctx.on_failure(undo, ctx.key, "first")
        ctx.on_failure(undo, ctx.key, "second")
        try:
            await ctx.sleep("1h")
        finally:
            await ctx.step(undo, ctx.key, "finally")
        if ctx.key == "fail":
            raise Fail("no stock")
        if ctx.key in ("step", "child"):
            await (ctx.step if ctx.key == "step" else ctx.call)(broken)
        await ctx.signal("never", timeout="1h" if ctx.key == "timeout" else None)

    async with quorate_test(app) as env:
        errors = {"fail": "no stock", "step": "down", "child": "down", "timeout": "TimeoutError"}
        runs = {key: await saga.start(key=key) for key in (*errors, "cancel", "deadline", "force")}
        await env.settle()
        assert not undone
        await env.advance("1d")
        await runs["cancel"].cancel()
        await runs["force"].cancel(force=True)
        await env.advance("3d")
        for key, run in runs.items():
            with pytest.raises(WorkflowFailedError if key in errors else WorkflowCancelledError, match=errors.get(key)):
                await run.get(timeout=10)
            assert undone[key] == (["finally"] if key == "force" else ["finally", "second", "first"])


async def test_a_failed_compensation_and_a_bug_block_the_run_until_it_is_resumed(quorate_test, app):
    is_broken, events = True, []

    async def refund():
        assert not is_broken, "the bank is away"
        events.append("refund")

    async def charge():
        events.append("charge")

    @app.workflow
    async def pay(ctx):
        ctx.options(retries=1).on_failure(refund)
        raise Fail("no stock")

    @app.workflow
    async def buggy(ctx):
        ctx.on_failure(refund)
        await ctx.step(charge)
        return {}["total"] if is_broken else 7

    async with quorate_test(app) as env:
        paying, bugged = await pay.start(), await buggy.start()
        await env.advance("1h")
        for run, text in ((paying, "the bank is away"), (bugged, "KeyError")):
            info = await run.info()
            assert (info["status"], text in info["error"]) == ("blocked", True)
        is_broken = False
        await bugged.resume()
        assert (await bugged.get(timeout=10), events) == (7, ["charge"])
        await paying.resume()
        with pytest.raises(WorkflowFailedError, match="no stock"):
            await paying.get(timeout=10)
        assert events == ["charge", "refund"]


async def test_changed_code_blocks_a_run_before_anything_runs(quorate_test, app):
    is_changed, calls = False, []

    async def charge(amount):
        calls.append(amount)

    async def invoice(amount):
        calls.append("invoice")

    @app.workflow
    async def bill(ctx):
        change = ctx.key if is_changed else None

        async def branch():
            await ctx.options(name="new" if change == "branch" else "old").step(charge, 1)

        await ctx.step(invoice if change == "name" else charge, 2 if change == "arguments" else 1)
        await ctx.step(len, {"label": Label(Decimal(2 if change == "nested" else 1), (1, 2))})
        await asyncio.gather(branch())
        if change != "end":
            await ctx.signal("go")
        return "billed"

    async with quorate_test(app) as env:
        texts = {"name": ("`charge:1`", "`invoice:1`"), "arguments": ("other arguments",), "end": ("`signal:go:1`",)}
        texts |= {"nested": ("`len:1`", "other arguments"), "branch": ("`new`", "`old`")}
        runs = {key: await bill.start(key=key) for key in texts}
        await env.settle()
        is_changed = True
        for run in runs.values():
            await run.signal("go")
        await env.settle()
        is_changed = False
        for key, run in runs.items():
            info = await run.info()
            assert (info["status"], all(text in info["error"] for text in texts[key])) == ("blocked", True), info
            await run.resume()
            assert await run.get(timeout=10) == "billed"
        assert calls == [1, 1] * len(runs)


async def test_the_hash_of_arguments_is_the_one_that_stored_journals_have(quorate_test, app):
    @app.workflow
    async def hashed(ctx):
        await ctx.step(lambda *_: None, "größer", 1, None)
        await ctx.step(lambda *_, **__: None, {1: {"b", "a"}}, Label(Decimal(1), (1, 2)), object(), wait=timedelta(1))

    async with quorate_test(app):
        run = await hashed.start()
        await run.get(timeout=10)
        assert [entry["hash"] for entry in await run.journal()] == ["ef7d3f67237165de", "c3ab9cbd913fe00e"]


async def test_a_request_outside_of_a_step_blocks_the_run_and_is_not_sent(quorate_test, app):
    @app.task
    async def mail(): ...

    async def send(key):
        await (mail.delay() if key == "task" else app.documents.put("notes", key, {}))

    @app.workflow
    async def careless(ctx):
        await ctx.step(send, f"step-{ctx.key}")
        await send(ctx.key)

    async with quorate_test(app) as env:
        runs = [await careless.start(key=key) for key in ("task", "document")]
        await env.advance("1h")
        for run in runs:
            info = await run.info()
            assert (info["status"], "use ctx.call" in info["error"]) == ("blocked", True), info
        assert (await app.tasks.list())["data"] == []
        assert [note["id"] for note in (await app.documents.list("notes"))["data"]] == ["step-document", "step-task"]


@pytest.mark.alone
async def test_branches_need_unique_names_and_replay_in_the_recorded_order(quorate_test, app):
    async def fail(text):
        raise Fail(text)

    @app.workflow
    async def branches(ctx):
        async def branch(name, hours):
            named = ctx.options(name=f"sleep {name}") if ctx.key == "named" else ctx
            await named.sleep(f"{hours}h")
            await ctx.options(name=f"fail {name}").step(fail, name)

        both = [asyncio.ensure_future(branch("late", 2)), asyncio.ensure_future(branch("early", 1))]
        try:
            await asyncio.gather(*both)
        except StepFailedError as error:
            await ctx.step(str, error.name)
            await ctx.sleep("1d")
            return error.name

    @app.workflow
    async def erratic(ctx):
        await ctx.step(str, time.monotonic_ns())

    async with quorate_test(app) as env:
        named, unnamed = await branches.start(key="named"), await branches.start(key="unnamed")
        random = await erratic.start()
        await env.advance("2d")
        assert await named.get(timeout=10) == "fail early"
        assert "`sleep` is used twice" in (await unnamed.info())["error"]
        # The fixture's replay after each step has found it.
        with pytest.raises(TimeoutError, match=r"still blocked.*run\.resume\(\).*other arguments"):
            await random.get(timeout=0)


async def test_gathered_steps_may_end_in_any_order(quorate_test, app):
    ended = []

    async def after(others: int) -> int:
        while sum(entry["type"] == "step" for entry in await reverse.handle("a").journal()) < others:
            pass
        ended.append(others)
        return others

    @app.workflow
    async def reverse(ctx):
        results = await asyncio.gather(*[ctx.step(after, others) for others in (2, 1, 0)])
        return await ctx.step(list, results)

    async with quorate_test(app):
        assert (await (await reverse.start(key="a")).get(timeout=10), ended) == ([2, 1, 0], [0, 1, 2])


async def test_a_wait_ends_while_a_step_beside_it_runs(quorate_test, app):
    began, finish = asyncio.Event(), asyncio.Event()

    async def hold():
        began.set()
        await finish.wait()

    async def let_go():
        finish.set()

    @app.workflow
    async def beside(ctx):
        held = ctx.step(hold)
        await ctx.signal("go")
        await asyncio.gather(ctx.step(let_go), held)

    async with quorate_test(app):
        run = await beside.start()
        await began.wait()
        await run.signal("go")
        await run.get(timeout=10)


async def test_a_run_keeps_its_version_until_it_restarts(quorate_test, app):
    keys = []

    async def count():
        keys.append(current_step().idempotency_key)

    async def loop(ctx, versions: list[int]):
        await ctx.step(count)
        if await ctx.signal("next") == "again":
            ctx.restart([*versions, ctx.version])
        return [*versions, ctx.version]

    old = app.workflow(version=1)(loop)
    async with quorate_test(app) as env:
        run = await old.start([])
        await env.settle()
        new = app.workflow(version=2)(loop)
        newer = await new.start([])
        await run.signal("next", "again")
        await run.signal("next", "stop")
        assert await run.get(timeout=10) == [1, 2]
        await env.settle()
        assert (len(await run.journal()), len(set(keys))) == (2, 3)

        old.register()
        await newer.signal("next", "stop")
        while "next_attempt_at" not in (info := await newer.info()):
            assert info["status"] in ("queued", "running")
        new.register()
        await env.advance("1m")
        assert await newer.get(timeout=10) == [2]


async def test_a_worker_that_has_lost_its_lease_records_nothing(quorate_test, app):
    attempts, began, finish, late = [], asyncio.Event(), asyncio.Event(), asyncio.Event()
    app.after_task(lambda: finish.is_set() and late.set())

    async def slow():
        attempts.append(current_task().id)
        if len(attempts) > 1:
            return "second"
        began.set()
        await finish.wait()
        return "first"

    @app.workflow
    async def fenced(ctx):
        value = await ctx.step(slow)
        await ctx.signal("end")
        return value

    async with quorate_test(app) as env:
        run = await fenced.start()
        await began.wait()
        while await status(run) != "waiting":
            # Unlike `advance`, this lets leases run out.
            await app.caller.write(
                dict, "POST", "/admin/v1/test/clock", {"advance": "1m" if len(attempts) < 2 else "0s"}
            )
        finish.set()
        await late.wait()
        await env.settle()
        await run.signal("end")
        assert (await run.get(timeout=10), len(set(attempts))) == ("second", 1)


@pytest.mark.alone
def test_bad_input_gets_a_clear_error_also_without_an_event_loop(quorate_test, app):
    @app.workflow
    async def double(ctx, number: Decimal) -> Decimal:
        return number * 2

    @app.workflow
    async def digits(ctx, number):
        return number == await ctx.signal("number") == 10**5000 - 1

    @app.workflow
    async def refused(ctx):
        if ctx.key == "soon":
            await ctx.options(backoff_min="soon").step(Failing([]))
        await ctx.signal("x" * 200)

    with pytest.raises(TypeError, match="async def"):
        app.workflow(lambda ctx: None)
    with pytest.raises(TypeError, match="number"):
        double.start()
    with pytest.raises(ValueError, match="without `/`"):
        double.start(1, key="a/b")
    with quorate_test(app) as env:
        assert double.start(Decimal(2), key="a?b#c%").wait(timeout=10) == 4
        for key, data in {"only": "3", "named": {"number": "3"}, "wrong": {"args": []}}.items():
            httpx.put(f"{env.url}/v1/workflows/double/{key}", json={"input": data}).raise_for_status()
        assert [double.handle(key).get(timeout=10) for key in ("only", "named")] == [6, 6]
        for path, content in (("", '{"input": %s}'), ("/signals/number", "%s")):
            url, headers = f"{env.url}/v1/workflows/digits/huge{path}", {"content-type": "application/json"}
            httpx.request("POST" if path else "PUT", url, content=content % ("9" * 5000), headers=headers)
        env.settle(timeout=10)
        assert digits.handle("huge").info()["result"] is True
        with pytest.raises(TimeoutError, match=r"still blocked.*does not fit `double`"):
            double.handle("wrong").wait(timeout=0)
        for text in ("128", "soon"):
            run = refused.start(key=text)
            env.settle(timeout=10)
            assert (run.info()["status"], text in run.info()["error"]) == ("blocked", True)


async def test_should_restart_turns_true_at_the_same_place_in_each_replay(quorate_test, app):
    @app.workflow
    async def endless(ctx, counts: list[int]):
        if len(counts) == 2:
            return counts
        size, count = 60_000 if counts else 1, 0

        async def part():
            return "x" * size

        while not ctx.should_restart:
            count += len(await asyncio.gather(*[ctx.step(part) for _ in range(10 if counts else 100)]))
        await ctx.sleep("1h")
        ctx.restart([*counts, count])

    async with quorate_test(app, replay=False) as env:
        run = await endless.start([])
        await env.advance("3h")
        assert await run.get(timeout=10) == [800, 110]

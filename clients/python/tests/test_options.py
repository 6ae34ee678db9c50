"""A task keeps its options, however it is started."""

import asyncio
import collections
from datetime import datetime, timedelta, timezone

import pytest

from conftest import wait_until
from quorate_client import Actor, Quorate, current_task
from quorate_client.durable.values import time_of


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


def ways_to_start(app):
    """Each of these functions starts a task that was declared in `app`, with further options for the one call."""

    def chosen(name, options):
        return app.functions[name].with_options(**options)

    @app.workflow
    async def calls(ctx, name, options):
        await asyncio.gather(ctx.call(chosen(name, options)), return_exceptions=True)

    @app.workflow
    async def sends(ctx, name, options):
        await ctx.send(chosen(name, options))

    @app.actor
    class Sender(Actor[None]):
        def sends(self, name, options):
            self.send(chosen(name, options))

        def delays(self, name, options):
            chosen(name, options).delay()

    async def schedule(name, options):
        app.every("300d", name=name, **options)(app.functions[name])
        await app.schedules.put(name, app.declared_schedules[name].with_hooks(app.functions))
        await app.schedules.trigger(name)

    return {
        "delay": lambda name, options: chosen(name, options).delay(),
        "plain": lambda name, options: asyncio.to_thread(chosen(name, options).delay),
        "apply_async": lambda name, options: app.functions[name].apply_async(**options),
        "enqueue_all": lambda name, options: app.enqueue_all([chosen(name, options).s()]),
        "send_task": lambda name, options: app.send_task(name, **options),
        "schedule": schedule,
        "ctx.call": calls.start,
        "ctx.send": sends.start,
        "self.send": lambda name, options: Sender.ref(name).send(Sender.sends, name, options),
        "turn": lambda name, options: Sender.ref(name).send(Sender.delays, name, options),
    }


def seconds_until(task, field):
    return (time_of(task[field]) - time_of(task["created_at"])).total_seconds()


async def tasks_by_name(app, queue):
    return {task["payload"]["task"]: task for task in (await app.tasks.list(queue=queue, limit=100))["data"]}


@pytest.mark.parametrize("is_declared", [True, False])
async def test_the_cluster_gets_each_option_from_each_way_to_start_a_task(quorate_test, is_declared):
    app = Quorate("http://127.0.0.1:1")
    ways = ways_to_start(app)
    common = {"queue": "nobody", "priority": 7, "key": "ada", "retries": 3, "expires": "9d"}
    in_hours = {"countdown": "2h"}, {"eta": datetime.now(timezone.utc) + timedelta(hours=2)}
    cases = {}
    for way in ways:
        cases[way, "common"] = common
        if way != "schedule":
            cases[way, "countdown"] = common | in_hours[0]
        # A time does not pass through the JSON of the workflows and the actor above.
        if way != "schedule" and is_declared:
            cases[way, "eta"] = common | in_hours[1]
        if way not in ("ctx.call", "ctx.send", "self.send", "turn"):
            cases[way, "unique_key"] = common | {"unique_key": way}
    for (way, case), options in cases.items():
        app.task(name=f"{way}.{case}", **options if is_declared else {})(lambda: None)

    async with quorate_test(app, queues=["calls", "sends", "Sender"]) as env:
        for (way, case), options in cases.items():
            await ways[way](f"{way}.{case}", {} if is_declared else options)
        await env.settle()
        tasks = await tasks_by_name(app, "nobody")
    for (way, case), options in cases.items():
        task = tasks[f"{way}.{case}"]
        found = task["priority"], task["key"], task["attempts_max"], task.get("unique_key")
        assert found == (7, "ada", 4, options.get("unique_key")), (way, case)
        assert round(seconds_until(task, "deadline_at") / 86400) == 9, (way, case)
        hours = round(seconds_until(task, "next_attempt_at") / 3600) if "next_attempt_at" in task else 0
        assert hours == (2 if case in ("countdown", "eta") else 0), (way, case)


async def test_the_worker_keeps_each_option_for_each_way_to_start_a_task(quorate_test):
    app, attempts, failures = Quorate("http://127.0.0.1:1"), collections.Counter(), collections.Counter()
    ways = ways_to_start(app)

    async def fail():
        attempts[current_task().name] += 1
        raise OSError("down")

    async def hang():
        attempts[current_task().name] += 1
        await asyncio.Event().wait()

    # The function, the declared options, those of the call, and the number of attempts.
    cases = {
        "once": (fail, {"retries": 0}, {}, 1),
        "unlisted": (fail, {"retry_for": (KeyError,)}, {}, 1),
        "limited": (hang, {"retries": 1, "timeout": "10ms"}, {}, 2),
        "paused": (fail, {"backoff_min": "9d", "backoff_max": "9d"}, {}, 1),
        # This is also the number of a task whose sender has named none.
        "raised": (fail, {"retries": 1}, {"retries": 9}, 10),
    }
    for way in ways:
        for case, (function, declared, *_) in cases.items():
            options = {"backoff_min": "1ms", "backoff_max": "1ms"} | declared
            task = app.task(name=f"{way}.{case}", **options)(function)
            task.on_failure(lambda task: failures.update([task.name]))

    async with quorate_test(app) as env:
        for way, start in ways.items():
            for case, (*_, options, _) in cases.items():
                await start(f"{way}.{case}", options)
        await env.advance("1h")
    assert attempts == {f"{way}.{case}": count for way in ways for case, (*_, count) in cases.items()}
    assert failures == {name: 1 for name in attempts if not name.endswith("paused")}


async def test_a_run_that_starts_a_unique_task_is_blocked_with_the_reason(quorate_test):
    app = Quorate("http://127.0.0.1:1")
    start = ways_to_start(app)["ctx.send"]
    app.task(name="report", unique_key="daily")(lambda: None)
    async with quorate_test(app) as env:
        run = await start("report", {})
        await env.advance("1h")
        info = await run.info()
    assert (info["status"], "unique_key" in str(info["error"])) == ("blocked", True)


async def test_a_schedule_with_a_unique_key_skips_its_times_while_the_last_run_is_open(quorate_test):
    app = Quorate("http://127.0.0.1:1")

    @app.every("1h", unique_key="the books/2027", timeout=60)
    @app.workflow(lanes=2)
    async def close_books(ctx):
        await ctx.signal("checked")

    async def open_runs():
        return [run["key"] for run in (await app.runs.workflows(status="waiting", limit=100))["data"]]

    async with quorate_test(app) as env:
        await env.advance("90m")
        [first] = await open_runs()
        # Other runs hide it on the first page of a list.
        others = [await close_books.start(key=f"other-{number}") for number in range(50)]
        await env.advance("2h")
        assert set(await open_runs()) == {first, *(run.key for run in others)}
        assert {task["result"] for task in (await app.tasks.list(queue="close_books"))["data"]} == {first}
        await close_books.handle(first).signal("checked")
        await env.advance("2h")
        assert len(set(await open_runs()) - {first}) == 51
        assert (await close_books.handle(first).info())["status"] == "succeeded"
    assert app.functions["close_books:start"].timeout == 60


def test_a_task_that_a_worker_returns_does_not_use_up_the_rate(lab):
    slow = f"{lab.queue}-slow"
    lab.app.queues.configure(slow, rate_per_second=0.0001)
    late = lab.app.send_task("healthy", queue=slow)
    old = lab.worker(f"--queues={slow}", module="work")
    wait_until(lambda: "is handed back" in old.text(), "the old worker has returned the task")
    old.stop()
    lab.worker(f"--queues={slow}")
    lab.assert_first_attempts_succeed([late])

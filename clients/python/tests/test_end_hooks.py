"""`@task.on_failure` and `@task.on_success` run when a task has ended for good."""

import asyncio
from decimal import Decimal

import pytest

from conftest import wait_until
from quorate_client import ApiError, ConflictError, InvalidRequestError, Quorate, TaskFailedError, current_task


@pytest.fixture
def ends():
    return []


@pytest.fixture
def divide(ends):
    @Quorate("http://127.0.0.1:1").task(retries=2)
    async def divide(by: Decimal = Decimal(4)) -> Decimal:
        return 1 / by

    @divide.on_success
    async def succeeded(task, result):
        ends.append((task.id, task.attempt, *task.args, result))

    @divide.on_failure
    def failed(task, error):
        ends.append((task.id, task.attempt, *task.args, type(error)))

    return divide


async def test_each_end_but_a_cancellation_calls_its_hook_once(quorate_test, divide, ends):
    app = divide.app
    async with quorate_test(app) as env:
        await app.queues.configure("default", paused=True, retention="1ms")
        good, bad, cancelled = [await divide.delay(Decimal(by)) for by in (2, 0, 1)]
        expired = await divide.apply_async(expires="1ms")
        # Such a request does not name the hooks, so the worker does.
        misfit = await app.caller.write(
            dict, "POST", "/v1/tasks", {"queue": "default", "payload": {"task": "divide", "args": ["x"]}}
        )
        await app.tasks.cancel(cancelled.id)
        with pytest.raises(TaskFailedError):
            await expired.get(timeout=60)
        await app.queues.configure("default", paused=False)
        await env.advance("1m")
        failure = bad.id, 3, Decimal(0), TaskFailedError
        others = (expired.id, 0, TaskFailedError), (misfit["id"], 1, "x", TaskFailedError)
        assert sorted(ends) == sorted([(good.id, 1, Decimal(2), Decimal("0.5")), failure, *others])
        await app.tasks.retry(bad.id)
        await env.advance("1m")
        assert ends[4:] == [failure]


async def test_a_hook_that_raises_is_retried_alone_also_for_a_child_and_a_schedule(quorate_test, divide, ends):
    attempts = []

    @divide.on_success
    def unsteady():
        attempts.append(current_task().attempt)
        assert current_task().attempt == 2

    @divide.app.workflow
    async def parent(ctx):
        await ctx.call(divide)

    divide.app.every("1h")(divide)
    async with quorate_test(divide.app) as env:
        await parent.start()
        await env.advance("90m")
    assert ([end[1:] for end in ends], attempts) == ([(1, Decimal("0.25"))] * 2, [1, 2, 1, 2])


def test_a_hook_does_not_wait_for_the_rate_of_its_queue(quorate_test):
    app, ended = Quorate("http://127.0.0.1:1"), []
    refresh = app.task(name="refresh", rate="2/h", priority=9)(lambda: None)
    refresh.on_success(lambda task: ended.append(task.id))
    with quorate_test(app):
        first, second = refresh.delay(), refresh.delay()
        wait_until(lambda: ended == [first.id], "the hook has run")
        assert second.status() == "queued"


def test_the_hook_runs_after_the_death_of_the_worker(clock_lab):
    lab = clock_lab
    # With one slot, the worker leaves no open request that could lease the hook.
    dying = lab.worker("--lease=10m", "--concurrency=1", module="encoded")
    lab.app.send_task("shout", ["kill the worker"], queue=lab.queue, retries=0)
    dying.process.wait(timeout=60)
    lab.advance("1h")
    lab.worker(module="encoded")
    wait_until(lambda: lab.notes("hooks"), "the hook has run", timeout=60)
    [line] = lab.notes("hooks")
    assert line.startswith("kill the worker: ")
    assert line.endswith("ran out")


def test_the_decorator_refuses_wrong_hooks(divide):
    with pytest.raises(TypeError, match="a hook takes"):
        divide.on_failure(lambda exc, task_id, args, kwargs, einfo: None)
    for _ in range(7):
        divide.on_failure(lambda: None)
    with pytest.raises(ValueError, match="at most 8"):
        divide.on_failure(lambda: None)


async def test_the_cluster_refuses_wrong_hooks(lab):
    async def extend(payload, hooks, **more):
        await lab.app.caller.write(dict, "POST", "/v1/tasks", {"queue": lab.queue, "payload": payload})
        leased = await lab.app.caller.write(
            dict, "POST", f"/v1/queues/{lab.queue}/lease", {"wait": "20s", "lease": "1h"}
        )
        [task] = leased["tasks"]
        body = {"lease_token": task["lease_token"], "hooks": hooks, **more}
        return await lab.app.caller.write(dict, "POST", f"/v1/tasks/{task['id']}/extend", body)

    for payload, hooks in [(1, {}), ({}, []), ({}, {"failed": [""]}), ({}, {"failed": ["a"] * 9}), ({}, {"x": []})]:
        with pytest.raises(InvalidRequestError):
            await extend(payload, hooks)
    with pytest.raises(ConflictError):
        await extend({}, {}, lease_token="0" * 16)
    changed = await extend({"$hooks": 1, "a": 2}, {"failed": ["b"]})
    assert changed["payload"] == {"a": 2, "$hooks": {"failed": ["b"], "succeeded": []}}


@pytest.mark.parametrize("is_task_first", [True, False])
async def test_a_hook_keeps_the_options_and_the_hooks_of_its_task(quorate_test, divide, is_task_first):
    app, starts, alerts = divide.app, [], []

    async def refund(task):
        starts.append(task.id)
        await asyncio.Event().wait()

    declare = app.task(queue="money", retries=0, priority=3, timeout=0.2)
    declared = divide.on_failure(declare(refund)) if is_task_first else declare(divide.on_failure(refund))
    declared.on_failure(lambda task, error: alerts.append(error.task["last_error"]))
    async with quorate_test(app) as env:
        failed = await divide.delay(Decimal(0))
        await env.advance("1h")
        [hook] = (await app.tasks.list(queue="money", status="failed"))["data"]
    assert (hook["attempts"], hook["priority"], starts) == (1, 3, [failed.id])
    assert ["longer than 0.2 s" in alert for alert in alerts] == [True]


async def test_a_task_with_an_idempotency_key_has_its_hooks_before_a_worker_sees_it(quorate_test, divide, ends):
    app = divide.app
    async with quorate_test(app) as env:
        await app.queues.configure("default", paused=True)
        expired = [await divide.apply_async(expires="1ms", idempotency_key="one")]
        expired += await app.enqueue_all([divide.with_options(expires="1ms").s()] * 2, idempotency_key="two")
        for result in expired:
            with pytest.raises(TaskFailedError):
                await result.get(timeout=60)
        await app.queues.configure("default", paused=False)
        await env.settle()
    assert sorted(ends) == sorted((result.id, 0, TaskFailedError) for result in expired)


async def test_a_repeated_call_may_have_hooks_that_the_first_one_lacked(lab):
    task = lab.app.task(name="pay", queue=lab.queue)(lambda amount: None)

    async def send(amount):
        batch = await lab.app.enqueue_all([task.s(amount)] * 2, idempotency_key=f"{lab.queue}-batch")
        return [result.id for result in (*batch, await task.apply_async(amount, idempotency_key=lab.queue))]

    first = await send(1)
    task.on_failure(lambda: None)
    assert await send(1) == first
    with pytest.raises(ApiError, match="idempotency-key-reused"):
        await send(2)

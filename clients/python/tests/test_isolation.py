"""A task pays only for its own faults."""

import asyncio
import os
import signal
import threading
import uuid

import httpx
import pytest

import faulty
import threaded
from conftest import descendants, is_alive, on, wait_until
from quorate_client.worker import Worker


def assert_ended(pids):
    wait_until(lambda: not any(map(is_alive, pids)), f"the processes {pids} have ended")


@pytest.mark.both_children
def test_each_death_of_a_process_is_reported_and_harms_no_other_task(lab):
    worker = lab.worker()
    neighbours = [lab.send(task, "gate") for task in (faulty.healthy, faulty.healthy_async, faulty.healthy_once)]
    names = "healthy", "healthy_async", "healthy_once"
    for name in names:
        lab.started(name)
    deaths = {"segfault": "SIGSEGV", "SIGKILL": "for its memory", "exit": "code 7", "SIGTERM": "SIGTERM"}
    crashes = {how: lab.send(faulty.crash, how, retries=0) for how in deaths}
    for how, result in crashes.items():
        assert deaths[how] in lab.error(result)
    lab.open("gate")
    lab.assert_first_attempts_succeed(neighbours)
    assert [len(lab.notes(name)) for name in (*names, "crash")] == [1, 1, 1, 4]
    assert worker.stop() == 0


def test_only_the_cause_pays_for_the_death_of_a_shared_process(lab):
    lab.worker()
    neighbours = [lab.send(faulty.healthy_async, "gate", retries=1) for _ in range(5)]
    neighbours.append(lab.send(faulty.healthy_once, "gate"))
    lab.started("healthy_async", 5)
    lab.started("healthy_once")
    assert "SIGKILL" in lab.error(lab.send(faulty.crash_async, "SIGKILL", retries=2, backoff_min="1ms"))
    lab.open("gate")
    lab.assert_first_attempts_succeed(neighbours)
    assert len(lab.notes("healthy_once")) == 1


def test_a_call_with_one_attempt_has_a_process_to_itself(lab):
    lab.worker()
    once = lab.send(faulty.healthy_async, "gate", retries=0)
    lab.started("healthy_async")
    assert "code 7" in lab.error(lab.send(faulty.crash_async, "exit", retries=1))
    lab.open("gate")
    lab.assert_first_attempts_succeed([once])
    assert len(lab.notes("healthy_async")) == 1


def test_a_call_with_one_attempt_does_not_start_again_after_a_crash(lab):
    lab.worker("--max-isolated=0")
    once = lab.send(faulty.healthy_async, "gate", retries=0)
    lab.started("healthy_async")
    lab.send(faulty.crash_async, "exit", retries=0)
    assert "must not run twice" in lab.error(once)
    assert len(lab.notes("healthy_async")) == 1


def test_tasks_that_wait_behind_a_crash_lose_nothing(lab):
    lab.worker("--concurrency=1")
    lab.send(faulty.healthy_async).wait(timeout=30)
    crash, healthy = (
        on(lab.app, task).with_options(queue=lab.queue, retries=0)
        for task in (faulty.crash_async, faulty.healthy_async)
    )
    first, *others = lab.app.sync.enqueue_all([crash.s("segfault"), *(healthy.s() for _ in range(20))])
    assert "SIGSEGV" in lab.error(first)
    lab.assert_first_attempts_succeed(others)


def test_a_task_with_one_attempt_is_not_leased_in_advance(lab, start_worker):
    start_worker("--queues=once", "--concurrency=1", module="faulty")
    once = on(lab.app, faulty.healthy_once)
    lab.assert_first_attempts_succeed(lab.app.sync.enqueue_all([once.s() for _ in range(10)]))
    sent = lab.app.sync.enqueue_all([once.s("gate") for _ in range(3)])
    lab.started("healthy_once", 11)
    assert [lab.info(result)["version"] for result in sent].count(1) == 2, "two were never leased"
    lab.open("gate")
    lab.assert_first_attempts_succeed(sent)


def test_a_blocked_event_loop_holds_up_neither_leases_nor_new_tasks(lab):
    lab.worker("--lease=3s")
    blocking = lab.send(faulty.block, "gate")
    lab.started("block")
    first_end = lab.info(blocking)["lease_until"]
    lab.assert_first_attempts_succeed([lab.send(faulty.healthy_async) for _ in range(3)])
    wait_until(lambda: lab.info(blocking)["lease_until"] > first_end, "the lease is extended")
    lab.open("gate")
    lab.assert_first_attempts_succeed([blocking])
    assert len(lab.notes("healthy_async")) == 3


def test_tasks_leave_an_event_loop_that_stays_blocked(lab):
    lab.worker("--lease=5s")
    neighbour = lab.send(faulty.healthy_async, "gate")
    lab.started("healthy_async")
    lab.send(faulty.block, "never")
    lab.started("block")
    lab.open("gate")
    lab.assert_first_attempts_succeed([neighbour])


@pytest.mark.alone
def test_a_timeout_ends_any_function_and_what_it_has_started(lab):
    lab.worker()
    neighbour = lab.send(faulty.healthy, "gate")
    slow, *others = (lab.send(task, retries=0) for task in (faulty.slow, faulty.stubborn, faulty.stubborn_async))
    for result in (slow, *others):
        assert lab.error(result).startswith("TimeoutError: the attempt took longer than 0.5 s")
    assert "subprocess.py" in lab.error(slow), "the error says where the function was"
    assert lab.notes("slow") == ["cleaned up"]
    assert_ended(lab.started("programs", 2) + lab.started("stubborn") + lab.started("stubborn_async"))
    lab.open("gate")
    lab.assert_first_attempts_succeed([neighbour])


@pytest.mark.parametrize("isolated", [64, 0])
@pytest.mark.both_children
def test_a_cancellation_ends_a_plain_function_and_frees_its_place(lab, isolated):
    lab.worker("--concurrency=1", "--lease=2s", f"--max-isolated={isolated}")
    hanging = lab.send(faulty.hang)
    pids = lab.started("hang") + lab.started("programs")
    lab.app.sync.tasks.cancel(hanging.id)
    assert_ended(pids)
    lab.send(faulty.healthy).wait(timeout=30)


def test_a_coroutine_from_a_plain_function_is_awaited_and_can_be_cancelled(lab):
    lab.worker("--concurrency=1", "--lease=2s")
    cancelled = lab.send(faulty.returns_coroutine, "never")
    lab.started("returns_coroutine")
    lab.app.sync.tasks.cancel(cancelled.id)
    assert lab.send(faulty.returns_coroutine, ".").wait(timeout=30) == lab.started("returns_coroutine", 2)[1]


@pytest.mark.both_children
def test_a_task_may_fork(lab):
    worker = lab.worker()
    assert lab.send(faulty.fork).wait(timeout=60) == [3, -signal.SIGTERM]
    assert lab.send(faulty.fork_and_return).wait(timeout=60) == "parent"
    assert worker.stop() == 0


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGUSR2])
@pytest.mark.both_children
def test_children_and_their_programs_end_with_the_worker(lab, number):
    worker = lab.worker("--processes=2")
    lab.send(faulty.hang)
    lab.started("hang")
    pids = descendants(worker.process.pid)
    assert lab.started("programs")[0] in pids
    worker.process.send_signal(number)
    assert_ended(pids)


@pytest.mark.both_children
def test_a_sigterm_to_all_processes_lets_tasks_finish(lab):
    worker = lab.worker()
    running = lab.send(faulty.healthy, "gate")
    for pid in (worker.process.pid, *lab.started("healthy")):
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: "stops when" in worker.text(), "the worker stops")
    lab.open("gate")
    assert worker.process.wait(timeout=30) == 0
    lab.assert_first_attempts_succeed([running])


@pytest.mark.both_children
def test_processes_are_replaced_after_so_many_tasks(lab):
    lab.worker("--concurrency=1", "--max-tasks-per-process=2")
    for task in (faulty.healthy, faulty.healthy_async):
        pids = [lab.send(task).wait(timeout=30) for _ in range(4)]
        assert pids[0] == pids[1] != pids[2] == pids[3]
        assert_ended(pids)


def test_async_functions_share_their_processes_and_a_killed_one_is_replaced(lab):
    lab.worker("--processes=2")
    assert [lab.send(faulty.count).wait(timeout=30) for _ in range(2)] == [1, 2]
    results = [lab.send(faulty.healthy_async, "gate") for _ in range(4)]
    pids = set(lab.started("healthy_async", 4))
    assert len(pids) >= 2
    os.kill(pids.pop(), signal.SIGKILL)
    lab.open("gate")
    lab.assert_first_attempts_succeed(results)


def test_a_worker_gives_back_tasks_that_it_cannot_start(lab):
    lab.worker("--concurrency=2", "--name=small")
    quick = on(lab.app, faulty.healthy_async).with_options(queue=lab.queue)
    lab.assert_first_attempts_succeed(lab.app.sync.enqueue_all([quick.s() for _ in range(30)]))
    slow = lab.app.sync.enqueue_all([quick.s("gate") for _ in range(20)])
    lab.worker("--concurrency=20", "--name=large")
    lab.started("healthy_async", 50)
    assert sum(lab.info(result)["worker"] == "small" for result in slow) == 2
    lab.open("gate")
    lab.assert_first_attempts_succeed(slow)


def test_an_unknown_task_is_handed_back_uncounted(lab):
    old = lab.worker(module="threaded")
    new = lab.send(faulty.healthy, retries=0)
    wait_until(lambda: "has no task `healthy`" in old.text(), "the old worker has seen the task")
    lab.worker()
    assert old.stop() == 0
    lab.assert_first_attempts_succeed([new])


def test_an_app_that_a_fork_would_break_is_imported_by_each_process(lab):
    worker = lab.worker(module="threaded")
    assert lab.send(threaded.inspect).wait(timeout=60) == [True, True]
    assert "has started a thread" in worker.text()
    assert worker.stop() == 0
    assert len(lab.notes("exits")) == 1, "a handler such as that of a trace exporter has run"


async def test_a_worker_in_the_programs_process_keeps_leases_while_its_loop_is_blocked(app):
    queue, runs = f"lab-{uuid.uuid4().hex[:8]}", []

    @app.task(queue=queue)
    async def block():
        runs.append(1)
        first_end = app.sync.tasks.list(queue=queue)["data"][0]["lease_until"]
        wait_until(lambda: app.sync.tasks.list(queue=queue)["data"][0]["lease_until"] > first_end, "it is extended")

    worker = Worker(app, lease=3.0)
    running = asyncio.create_task(worker.run())
    await block.delay().get(timeout=60)
    worker.stop()
    await running
    assert (len(runs), worker.done) == (1, 1)


async def test_a_worker_whose_threads_hang_leaves_tasks_to_others(app):
    queue, hanging, gate = f"lab-{uuid.uuid4().hex[:8]}", threading.Event(), threading.Event()

    @app.task(queue=queue)
    def work(hangs):
        if hangs:
            hanging.set()
            gate.wait()

    stuck, idle = Worker(app, concurrency=1, lease=2.0), Worker(app)
    running = [asyncio.create_task(stuck.run())]
    try:
        first = await work.delay(True)
        assert await asyncio.to_thread(hanging.wait, 30)
        await app.tasks.cancel(first.id)
        await asyncio.to_thread(wait_until, lambda: not stuck._holdings, "the worker knows of the cancellation")
        second = await work.delay(False)
        running.append(asyncio.create_task(idle.run()))
        await second.get(timeout=30)
        assert (await app.tasks.get(second.id))["version"] == 3, "it was created, leased once and completed"
    finally:
        gate.set()
        stuck.stop()
        idle.stop()
        await asyncio.gather(*running)


def test_a_payload_that_python_reads_only_with_difficulty_harms_no_other_task(lab):
    task = b'{"queue":"%b","payload":{"task":"healthy_async","note":%b}}' % (lab.queue.encode(), b"7" * 5000)
    headers = {"content-type": "application/json"}
    httpx.post(f"{lab.app.nodes[0]}/v1/tasks", content=task, headers=headers).raise_for_status()
    neighbour = lab.send(faulty.healthy_async)
    lab.worker()
    lab.assert_first_attempts_succeed([neighbour])
    lab.started("healthy_async", 2)

"""A task counts against the concurrency of its queue until its function has stopped."""

import faulty
from conftest import is_alive, wait_until


def test_a_cancelled_function_stops_before_the_next_task_of_its_key_starts(lab):
    lab.app.sync.queues.configure(lab.queue, concurrency_per_key=1)
    # The function outlasts its lease, because it does not react to the interruption.
    lab.worker("--lease=2s")
    hanging = lab.send(faulty.hang, key="ada")
    (pid,) = lab.started("hang")
    following = lab.send(faulty.outlives, pid, key="ada")
    lab.app.sync.tasks.cancel(hanging.id)
    assert following.wait(timeout=30)


def test_the_place_is_free_when_the_cancelled_function_has_stopped(lab):
    lab.app.sync.queues.configure(lab.queue, concurrency=1)
    lab.worker("--lease=10m")
    cancelled = lab.send(faulty.healthy, "gate")
    lab.started("healthy")
    lab.app.sync.tasks.cancel(cancelled.id)
    following = lab.send(faulty.healthy_async)
    lab.open("gate")
    following.wait(timeout=30)


def test_a_thread_that_outlasts_its_timeout_keeps_its_place(lab):
    lab.app.sync.queues.configure(lab.queue, concurrency_per_key=1)
    lab.worker("--max-isolated=0")
    neighbour = lab.send(faulty.healthy_async, "gate")
    (pid,) = lab.started("healthy_async")
    late = lab.send(faulty.sleep_in_call, key="ada", retries=0)
    lab.started("sleep_in_call")
    following = lab.send(faulty.outlives, pid, key="ada")
    wait_until(lambda: lab.send(faulty.healthy_async).wait(timeout=30) != pid, "its process is retired", pause=0.5)
    assert (is_alive(pid), lab.info(late)["status"]) == (True, "running")
    lab.open("gate")
    assert "TimeoutError" in lab.error(late)
    assert following.wait(timeout=30)
    lab.assert_first_attempts_succeed([neighbour])

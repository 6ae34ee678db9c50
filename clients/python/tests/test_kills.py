"""No task is lost when a worker and a node are killed."""

import collections
import time

import pytest

import work
from conftest import wait_until
from quorate_client import Quorate

TASKS = 10_000
PAUSE = 0.2
"""Each check reads all notes or asks all shards, so frequent ones would slow the tasks down."""


@pytest.mark.alone
def test_all_tasks_succeed_when_a_worker_and_the_owner_of_their_queue_die(own_cluster, start_worker, tmp_path, capsys):
    app = Quorate(own_cluster.urls)
    notes = tmp_path / "squares"
    notes.touch()

    def runs():
        return collections.Counter(notes.read_text().split())

    began = time.monotonic()
    sent = app.sync.enqueue_all([work.square.s(number) for number in range(TASKS)])
    enqueued = time.monotonic()
    workers = [start_worker("--queues=squares", "--lease=10s", of=own_cluster) for _ in range(2)]
    wait_until(lambda: len(runs()) > TASKS // 10, "a tenth is done", timeout=120, pause=PAUSE)
    workers[0].process.kill()
    wait_until(lambda: len(runs()) > TASKS // 4, "a quarter is done", timeout=120, pause=PAUSE)
    own_cluster.end_node(own_cluster.owner(f"task/{sent[0].id}"))
    wait_until(lambda: len(runs()) == TASKS, "all have run", timeout=120, pause=PAUSE)
    results = {}

    def have_all_succeeded():
        nonlocal results
        results = succeeded(app)
        return len(results) == TASKS

    wait_until(have_all_succeeded, "all have succeeded", timeout=120, pause=PAUSE)
    done = time.monotonic()

    assert results == {result.id: number * number for number, result in enumerate(sent)}
    again = runs().total() - TASKS
    with capsys.disabled():
        print(
            f"\n{TASKS} tasks: sent in {enqueued - began:.0f} s, done {done - enqueued:.0f} s later, {again} ran again"
        )
    app.sync.close()


def succeeded(app):
    """The results of the tasks that have succeeded, if no others are left."""
    if any(app.sync.tasks.list(queue="squares", status=status, limit=1)["data"] for status in ("queued", "running")):
        return {}
    results, last = {}, None
    while page := app.sync.tasks.list(queue="squares", status="succeeded", limit=100, starting_after=last)["data"]:
        results |= {task["id"]: task["result"] for task in page}
        last = page[-1]["id"]
    return results

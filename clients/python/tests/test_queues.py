"""Queues can be seen and handled."""

import uuid

import pytest

import faulty
from conftest import on, wait_until
from quorate_client import NotFoundError


@pytest.fixture
def queue():
    return f"handled-{uuid.uuid4().hex[:8]}"


def counts(app, queue):
    return app.sync.queues.get(queue)["counts"]


def test_a_queue_is_listed_counted_and_purged(app, queue):
    sent = [app.send_task("mail", queue=queue) for _ in range(3)]
    wait_until(lambda: counts(app, queue)["queued"] == 3, "the tasks are counted")
    assert queue in [one["name"] for one in app.sync.queues.list(limit=100, starting_after="handled")["data"]]
    assert app.sync.queues.configure(queue, concurrency_per_key=2)["concurrency_per_key"] == 2
    assert app.sync.queues.configure(queue, concurrency=5)["concurrency_per_key"] == 2
    app.sync.queues.purge(queue)
    wait_until(lambda: {result.status() for result in sent} == {"cancelled"}, "the tasks are cancelled")
    app.sync.tasks.delete(sent[0].id)
    with pytest.raises(NotFoundError):
        sent[0].status()


def test_failed_tasks_are_retried_one_by_one_or_together(app, queue):
    sent = [app.send_task("mail", queue=queue, expires="1s") for _ in range(3)]
    wait_until(lambda: counts(app, queue)["failed"] == 3, "the tasks have expired")
    before = [app.sync.tasks.get(result.id)["deadline_at"] for result in sent]
    assert app.sync.tasks.retry(sent[0].id)["deadline_at"] > before[0]
    app.sync.queues.retry_failed(queue)
    wait_until(lambda: app.sync.tasks.get(sent[2].id)["deadline_at"] > before[2], "the others are retried")


def test_keys_take_turns(app, queue, start_worker):
    count = on(app, faulty.count).with_options(queue=queue)
    app.sync.enqueue_all([count.with_options(key="Große Firma").s() for _ in range(20)])
    last = count.with_options(key=7).delay()
    start_worker(f"--queues={queue}", "--concurrency=1", module="faulty")
    assert last.wait(timeout=30) <= 2
    assert app.sync.tasks.get(last.id)["key"] == "7"


def test_a_queue_shows_its_worker_and_the_task_that_it_hands_back(app, queue, start_worker):
    start_worker(f"--queues={queue}", "--name=old", "--processes=2")
    app.send_task("newer", queue=queue, retries=0)
    wait_until(lambda: "has no task `newer`" in str(app.sync.queues.get(queue)["handed_back_reason"]), "it is shown")
    assert [worker["name"] for worker in app.sync.queues.get(queue)["workers"]] == ["old"]


def test_generated_keys_begin_with_the_prefix_that_the_cluster_names(app, queue, monkeypatch):
    keys, send = [], app.sync.caller.request

    def recording(*args, headers, **kwargs):
        keys.append(headers["idempotency-key"])
        return send(*args, headers=headers, **kwargs)

    monkeypatch.setattr(app.sync.caller, "request", recording)
    ids = {app.send_task("mail", queue=queue, idempotency_key=key).id for key in (None, None, queue)}
    assert len(ids) == 3
    assert (queue in keys[0], queue in keys[1], keys[2]) == (False, True, queue)


def test_a_client_sends_tasks_to_the_owner_of_their_queue(app, cluster):
    for queue in (f"owned-{number}" for number in range(6)):

        def reaches_owner(queue=queue):
            sent = app.send_task("mail", queue=queue)
            return app.sync.caller.nodes.of(queue) == cluster.urls[cluster.owner(f"task/{sent.id}")]

        wait_until(reaches_owner, f"the client has found the owner of {queue}")

"""Workflows and actors in `quorate-worker`, on three nodes."""

import pytest

import flows
from conftest import wait_until


@pytest.fixture
def declared(lab, monkeypatch):
    monkeypatch.setenv("KIND", lab.queue)
    return flows.declare(lab.app, lab.queue)


def actions(lab):
    return [line.split()[0] for line in lab.notes("acts")]


@pytest.mark.both_children
def test_a_crashed_process_repeats_only_its_running_step_and_holds_back_no_earlier_message(lab, declared, start_worker):
    play, counter = declared
    start_worker(module="flows")
    bystander = play.start(["before", "gate"])
    wait_until(lambda: "gate" in actions(lab), "the other run is in its step")
    crashing = play.start(["first", "crash", "last"])
    crashing.wait(timeout=30)
    lab.open("gate")
    bystander.wait(timeout=30)
    assert sorted(actions(lab)) == ["before", "crash", "crash", "first", "gate", "gate", "last"]
    assert len(set(lab.notes("acts"))) == 5

    actor = counter.ref("a")
    assert actor.call(counter.add) == 1
    lab.app.sync.queues.configure(actor.kind, paused=True)
    for method in (counter.add, counter.add, counter.crash):
        actor.send(method)
    lab.app.sync.queues.configure(actor.kind, paused=False)
    wait_until(lambda: actor.info()["status"] == "blocked", "the crashing message has used up its retry")
    assert (actor.state(), actor.info()["attempts"], actor.info()["waiting"]) == (3, 2, 1)


@pytest.mark.alone
def test_a_step_keeps_its_lease_and_is_recorded_when_its_worker_stops(lab, declared):
    play, _ = declared
    worker = lab.worker("--lease=2s", module="flows")
    run = play.start(["gate", "last"])
    wait_until(lambda: actions(lab), "the step has begun")
    first_end = run.info()["lease_until"]
    wait_until(lambda: run.info()["lease_until"] > first_end, "it is extended")
    worker.process.terminate()
    wait_until(lambda: "stops when" in worker.text(), "the worker is stopping")
    lab.open("gate")
    assert worker.process.wait(timeout=30) == 0
    # The worker's last request for a lease may still wait at the owner. Its node gives that lease back.
    wait_until(lambda: run.info()["status"] == "queued", "the run is free")
    info = run.info()
    assert (info["attempts"], info["entries"], actions(lab)) == (0, 1, ["gate"])
    lab.worker(module="flows")
    run.wait(timeout=30)
    assert actions(lab) == ["gate", "last"]

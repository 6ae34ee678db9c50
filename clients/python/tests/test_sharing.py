"""Programs that count on one process keep working with a worker that has several."""

import sharing
from conftest import free_ports
from quorate_client.worker.sharing import shared_variables


def test_locks_and_changed_variables_are_found_and_constants_are_not():
    assert shared_variables(sharing.app.functions) == {
        "meet": "meeting",
        "meet_async": "arrived",
        "add": "total",
        "read_total": "total",
        "through_a_helper": "seen",
        "only_reads": "seen",
        "calls_a_task": "total",
        "sets_an_attribute": "state.last",
        "limited": "self._places",
        "decorated": "lock",
        "told_apart": "total",
    }


def test_functions_that_share_memory_run_in_one_process(lab):
    worker = lab.worker(module="sharing")
    results = [lab.send(sharing.meet), lab.send(sharing.meet), lab.send(sharing.meet_async, True)]
    lab.started("meet_async")
    results += [lab.send(sharing.meet_async, False), lab.send(sharing.add, 2), lab.send(sharing.told_together)]
    (shared,) = {result.wait(timeout=60) for result in results}
    assert lab.send(sharing.read_total).wait(timeout=30) == 2
    pid, total = lab.send(sharing.told_apart).wait(timeout=30)
    assert (pid != shared, total) == (True, 0)
    assert "`add` runs in a shared process, because it uses `total`" in worker.text()


def test_a_function_that_shares_memory_waits_for_its_blocked_process(lab):
    lab.worker(module="sharing")
    lab.send(sharing.app.functions["block"], "gate")
    (blocked,) = lab.started("block")
    waiting = lab.send(sharing.add, 1)
    assert lab.send(sharing.app.functions["healthy_async"]).wait(timeout=30) != blocked
    lab.open("gate")
    assert waiting.wait(timeout=30) == blocked


def test_an_app_that_only_one_process_can_import_runs_in_the_supervisor(lab, monkeypatch):
    port = free_ports(1)
    monkeypatch.setenv("METRICS_PORT", str(port))
    worker = lab.worker(module="listening")
    assert lab.app.send_task("port", queue=lab.queue).wait(timeout=30) == port
    assert "all tasks run in this one" in worker.text()
    assert worker.stop() == 0

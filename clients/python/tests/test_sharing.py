"""Programs that count on one process keep working with a worker that has several."""

import random
import re
import threading

import pytest
from harness.ports import free_ports

import library_objects
import sharing
from conftest import on
from quorate_client import Quorate
from quorate_client.errors import DeclarationError
from quorate_client.worker.placement import Placement
from quorate_client.worker.sharing import needs_of


def shared_variables(app):
    """One variable for each task that uses a lock, a changed variable, or a library's object that may have state."""
    return {name: text for name, one in needs_of(app.functions).items() if (text := one.shared or one.unknown)}


def test_locks_and_changed_variables_are_found_and_constants_are_not():
    assert shared_variables(sharing.app) == {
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


def test_objects_of_libraries_are_shared_unless_they_are_constants_or_clients():
    shared = shared_variables(library_objects.app)
    copied = {name: one.copied for name, one in needs_of(library_objects.app.functions).items() if one.copied}
    tables = dict.fromkeys(("count", "count_again", "with_timeout"), "table")
    assert shared == {**tables, "next_server": "servers", "write": "buffers", "roll": "dice", "lazy": "lazy_table"}
    assert copied == {"in_one_thread": "of_one_thread", "lazy_per_thread": "lazy_file", "fetch": "web"}


def test_plain_functions_share_the_object_of_a_library_or_the_log_names_it(lab):
    worker = lab.worker(module="library_objects")
    calls = [on(lab.app, library_objects.count).with_options(queue=lab.queue).s() for _ in range(4)]
    for result in lab.app.sync.enqueue_all(calls):
        result.wait(timeout=30)
    assert lab.send(library_objects.count_again).wait(timeout=30) == 5
    assert lab.send(library_objects.in_one_thread).wait(timeout=30) == 1
    assert "each process of `in_one_thread` has its own `of_one_thread`" in worker.text()


def test_a_function_never_gets_a_copy_of_shared_memory_unless_it_asks_for_one():
    lock, dice = threading.Lock(), random.Random()

    def declared(isolated):
        app = Quorate()

        @app.task(timeout=5, isolated=isolated)
        def locked():
            lock.acquire()

        @app.task(timeout=5)
        def uses_an_unknown_object():
            dice.random()

        return app

    with pytest.raises(DeclarationError, match="isolated=") as raised:
        Placement(declared(None), can_isolate=True)
    assert re.findall(r"`(\w+)` needs", str(raised.value)) == ["locked"]
    assert Placement(declared(False), can_isolate=True).shared == {"locked"}
    assert Placement(declared(True), can_isolate=True).shared == set()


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

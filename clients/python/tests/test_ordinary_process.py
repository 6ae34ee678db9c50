"""The process of a task is an ordinary Python process."""

import sys

import pytest

import ordinary
from conftest import wait_until


@pytest.mark.forked_children
def test_exit_handlers_run_in_each_process_and_spare_the_supervisors_files(lab, monkeypatch):
    monkeypatch.setenv("SCRATCH", "yes")
    worker = lab.worker("--max-tasks-per-process=2", "--concurrency=1", module="ordinary")
    assert [lab.send(ordinary.track, 0).wait(timeout=30) for _ in range(2)] == [True, True]
    lab.started("flushed", 2)
    assert lab.send(ordinary.track, 2.2).wait(timeout=30), "the first process has not removed the folder"
    assert worker.stop() == 0
    assert len(lab.notes("flushed")) == 3
    assert "imports the app itself" not in worker.text()


@pytest.mark.forked_children
def test_an_exit_handler_of_the_import_runs_once_in_the_process_that_has_registered_it(lab, monkeypatch):
    monkeypatch.setenv("AT_IMPORT", "atexit.register(note, 'exits', os.getpid())")
    worker = lab.worker(module="ordinary")
    lab.send(ordinary.speak).wait(timeout=30)
    assert worker.stop() == 0
    assert "`ordinary` has an exit handler" in worker.text()
    assert len(set(lab.notes("exits"))) == len(lab.notes("exits")) == 2


def test_each_plain_task_gets_the_event_loop_of_a_new_interpreter(lab):
    lab.worker("--concurrency=1", module="ordinary")
    for then in ("keep", "close", "run", "keep"):
        result = lab.send(ordinary.use_loop, then)
        if sys.version_info >= (3, 14):
            assert "no current event loop" in lab.error(result)
        else:
            assert result.wait(timeout=30) == then


DICT_CONFIG = """
import logging.config
logging.config.dictConfig({
    "version": 1,
    "formatters": {"own": {"format": "OWN %(message)s"}},
    "handlers": {"own": {"class": "logging.StreamHandler", "formatter": "own"}},
    "root": {"handlers": ["own"], "level": "WARNING"},
})
"""


@pytest.mark.parametrize("code", ["logging.basicConfig(format='OWN %(message)s', level='WARNING')", DICT_CONFIG])
def test_the_apps_logging_has_each_line_once(lab, monkeypatch, code):
    monkeypatch.setenv("AT_IMPORT", code)
    worker = lab.worker(module="ordinary")
    lab.send(ordinary.speak).wait(timeout=30)
    started, said = (line for line in worker.text().splitlines() if "imports the app itself" not in line)
    assert (started[:4], said) == ("OWN ", "OWN said by the task")


def test_an_app_that_logs_to_a_file_does_not_silence_the_worker(lab, monkeypatch):
    monkeypatch.setenv("AT_IMPORT", f"logging.basicConfig(filename={str(lab.folder / 'own')!r})")
    worker = lab.worker(module="ordinary")
    lab.send(ordinary.speak).wait(timeout=30)
    assert "said by the task" in lab.notes("own")[-1]
    assert "said by the task" not in worker.text()


def test_a_task_that_waits_for_a_subtask_without_a_place_says_so(lab, monkeypatch):
    monkeypatch.setenv("AT_IMPORT", "import quorate_client.tasks.subtasks as module; module.TIMEOUT_SECONDS = 1.0")
    worker = lab.worker("--concurrency=1", module="ordinary")
    parent = lab.send(ordinary.wait_for_subtask, lab.queue)
    wait_until(lambda: "WARNING `wait_for_subtask` has waited" in worker.text(), "the worker warns")
    lab.worker(module="ordinary")
    parent.wait(timeout=30)

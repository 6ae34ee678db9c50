"""The promises of Django's tasks framework. test_django.py runs this beside a worker."""

import functools
from datetime import timedelta
from pathlib import Path

import httpx
import pytest
from django.db import transaction
from django.test import TransactionTestCase
from django.utils import timezone
from jobs import crash_once, echo, fail, introduce, tasks

from conftest import wait_until
from quorate_client import InvalidRequestError, TaskCancelledError, TaskFailedError
from quorate_client.django import app


def finished(result):
    wait_until(lambda: result.refresh() or result.is_finished, f"{result.id} has finished", timeout=60)
    return result


def signals_of(result):
    return sorted(line.removeprefix("TaskBackend ") for line in Path(result.id).read_text().splitlines())


class Behaviour(TransactionTestCase):
    def test_a_result_is_a_snapshot_until_it_is_refreshed(self):
        result = echo.enqueue((1, 2), by={3: b"x"})
        assert (result.status, result.attempts, result.started_at, result.args) == ("READY", 0, None, [[1, 2]])
        with pytest.raises(ValueError, match="not finished"):
            _ = result.return_value
        assert finished(result).return_value == [[[1, 2]], {"by": {"3": "x"}}]
        assert result.enqueued_at <= result.started_at == result.last_attempted_at <= result.finished_at
        assert (result.worker_ids, result.errors, result.backend) == (["only"], [], "default")
        assert signals_of(result) == ["READY", "RUNNING", "SUCCESSFUL"]
        assert echo.get_result(result.id) == result

    def test_an_exception_fails_the_task_at_once(self):
        result = finished(fail.enqueue())
        [error] = result.errors
        assert (result.status, result.attempts, error.exception_class) == ("FAILED", 1, ValueError)
        assert error.traceback.startswith("Traceback")
        assert "ValueError: no stock" in error.traceback
        assert signals_of(result) == ["FAILED", "READY", "RUNNING"]

    def test_a_crash_is_retried(self):
        result = finished(crash_once.enqueue())
        assert (result.status, result.attempts) == ("SUCCESSFUL", 2)

    async def test_an_async_task_gets_its_context(self):
        result = await introduce.aenqueue()
        await app.result(result.id).get(timeout=60)
        await result.arefresh()
        assert result.return_value == (await introduce.aget_result(result.id)).return_value == [result.id, 1]

    def test_a_deferred_task_keeps_its_options_and_waits(self):
        later = echo.using(run_after=timezone.now() + timedelta(hours=1), backend="other", queue_name="reports")
        result, cancelled = later.enqueue(), later.enqueue()
        assert (later.get_result(result.id).task, app.tasks.get(result.id)["status"]) == (later, "scheduled")
        app.tasks.cancel(cancelled.id)
        httpx.post(f"{app.nodes[0]}/admin/v1/test/clock", json={"advance": "2h"}, timeout=60).raise_for_status()
        assert finished(result).status == "SUCCESSFUL"
        assert finished(cancelled).errors[0].exception_class is TaskCancelledError

    def test_a_higher_priority_is_higher_in_the_cluster(self):
        results = [finished(echo.using(priority=priority).enqueue()) for priority in (-100, -1, 0, 1, 100)]
        assert [app.tasks.get(result.id)["priority"] for result in results] == [0, 2, 3, 4, 9]

    def test_a_task_waits_for_the_commit_and_has_its_id_at_once(self):
        with transaction.atomic():
            kept = [echo.enqueue("committed"), introduce.enqueue()]
            ids = [result.id for result in kept]
            with transaction.atomic():
                dropped = echo.enqueue()
                transaction.set_rollback(True)
            kept[0].refresh()
            assert (kept[0].status, echo.get_result(ids[0]).args) == ("READY", ["committed"])
            assert not {*ids, dropped.id} & {task["id"] for task in app.tasks.list()["data"]}
            with pytest.raises(InvalidRequestError, match="the limit is"):
                echo.enqueue("x" * 70_000)
        assert [finished(result).id for result in kept] == ids
        assert signals_of(kept[0]) == ["READY", "RUNNING", "SUCCESSFUL"]
        assert not Path(dropped.id).exists()
        with pytest.raises(tasks.exceptions.TaskResultDoesNotExist):
            dropped.refresh()

    def test_with_the_option_only_on_commit_waits_for_a_transaction(self):
        at_once = echo.using(backend="other", queue_name="reports")
        with transaction.atomic():
            sent = finished(at_once.enqueue())
            transaction.on_commit(functools.partial(at_once.enqueue, "committed"))
            assert app.tasks.list(queue="reports")["data"][0]["id"] == sent.id
        newest = app.tasks.list(queue="reports")["data"][0]["id"]
        assert finished(tasks.default_task_backend.get_result(newest)).args == ["committed"]

    def test_a_task_that_the_worker_lacks_is_handed_back(self):
        call = {"args": [], "kwargs": {}, "using": {"backend": "default"}, "run_after": None}
        unknown = [("later.welcome", call), ("jobs.welcome", call), ("jobs.note", call)]
        unknown.append(("jobs.echo", call | {"using": {"backend": "later"}}))
        for path, sent in [(path, app.send_task("django-task", [path, call])) for path, call in unknown]:
            wait_until(lambda: app.tasks.get(sent.id).get("handed_back"), f"{path} is handed back")  # noqa: B023
            assert app.tasks.cancel(sent.id)["last_error"].startswith(f"the worker has no task `{path}`")

    def test_wrong_input_raises_djangos_errors(self):
        for unknown in ("", "7", "a/b", "tsk_default.unknown", app.send_task("other", queue="nobody").id):
            with pytest.raises(tasks.exceptions.TaskResultDoesNotExist):
                echo.get_result(unknown)
        with pytest.raises(tasks.exceptions.TaskResultMismatch):
            fail.get_result(finished(echo.enqueue()).id)
        with pytest.raises(TypeError):
            echo.enqueue(timezone.now())
        with pytest.raises(tasks.exceptions.TaskException, match="not valid"):
            echo.using(queue_name="unknown")

    def test_the_worker_calls_only_tasks(self):
        with pytest.raises(TaskFailedError, match="no task of Django"):
            app.send_task("django-task", ["os.getpid", {}], retries=0).wait(timeout=60)

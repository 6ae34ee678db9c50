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
from quorate_client import TaskCancelledError, TaskFailedError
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

    def test_only_on_commit_waits_for_a_transaction(self):
        with transaction.atomic():
            sent = finished(echo.enqueue())
            transaction.on_commit(functools.partial(echo.enqueue, "committed"))
            assert app.tasks.list(queue="default")["data"][0]["id"] == sent.id
        newest = app.tasks.list(queue="default")["data"][0]["id"]
        assert finished(tasks.default_task_backend.get_result(newest)).args == ["committed"]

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

"""Runs each row of the table in the guide for Celery's users, in code without an event loop."""

import importlib
import os
import re
import subprocess
import uuid
from datetime import timedelta

import httpx
import pytest

from conftest import BINARY, wait_until
from quorate_client import NotFoundError, Quorate, Retry, TaskFailedError, current_task
from quorate_client.testing import Harness
from quorate_client.worker import cli
from test_celery_guide import GUIDE

TABLE = GUIDE.read_text().split("## Calls and settings\n\n")[1].split("\n\n")[0].splitlines()[2:]
CELLS = [[re.findall("`(.*?)`", cell) for cell in line.split("|")[1:-1]] for line in TABLE]
ROWS = {theirs[0]: ours + notes for theirs, ours, notes in CELLS}
"""The code in each row, by its first name of Celery."""

ELSEWHERE = {
    "chain": "test_celery_guide.test_chain_group_and_chord_give_celerys_results",
    "visibility_timeout": "test_tasks.test_a_long_task_keeps_its_lease",
    "soft_time_limit": "test_isolation.test_a_timeout_ends_any_function_and_what_it_has_started",
    "--concurrency": "test_isolation.test_async_functions_share_their_processes_and_a_killed_one_is_replaced",
    "worker_max_tasks_per_child": "test_isolation.test_processes_are_replaced_after_so_many_tasks",
    "worker_prefetch_multiplier": "test_isolation.test_a_worker_gives_back_tasks_that_it_cannot_start",
    "autodiscover_tasks()": "test_django.test_the_example_runs_under_gunicorn",
    "delay_on_commit": "test_django.test_apps_keep_their_tasks_apart_and_send_them_after_all_transactions",
}
"""These rows need worker processes, a workflow or Django."""

CHECKS = {}


def row(name):
    return lambda check: CHECKS.setdefault(name, check)


class Row:
    def __init__(self, env, code):
        self.env, self.app, self.code = env, env.worker.app, code

    def run(self, index, **names):
        """Evaluates a piece of the row's own code."""
        code = self.code[index].removeprefix("@").removeprefix("raise ").replace("…", "given")
        return eval(code, {"app": self.app, "Retry": Retry, "current_task": current_task, **names})

    def task(self, function=lambda: "done", **options):
        return self.app.task(name=uuid.uuid4().hex, **options)(function)

    def options(self, **names):
        return eval(f"dict({self.code[0]})", names)

    def attempts(self, task, within="10m"):
        sent = task.delay()
        self.env.advance(within)
        return self.app.tasks.get(sent.id)["attempts"]

    def command(self, index):
        arguments = self.code[index].split()[1:]
        return subprocess.check_output([BINARY, *arguments], env=os.environ | {"QUORATE_URL": self.env.url}, text=True)


@pytest.fixture(scope="module")
def env():
    with Harness(Quorate("http://127.0.0.1:1"), queues=["default"]) as env:
        yield env


def fail():
    raise OSError("down")


@row("countdown=")
def delays(row):
    eta = row.env.now() + timedelta(hours=1)
    sent = [row.task().apply_async(countdown=3600), row.task().apply_async(eta=eta)]
    assert [one.status() for one in sent] == ["scheduled"] * 2
    row.env.advance("2h")
    assert [one.get() for one in sent] == ["done"] * 2
    with pytest.raises(TypeError, match="no time zone"):
        row.task().apply_async(eta=eta.replace(tzinfo=None))


@row("expires=")
def expiry(row):
    sent = row.task(queue="nobody").apply_async(expires=60)
    row.env.advance("2m")
    assert sent.status() == "failed"


@row("AsyncResult(id).get(timeout=10)")
def result_by_id(row):
    good, bad = row.task().delay(), row.task(fail, retries=0).delay()
    row.env.settle()
    assert row.run(0, id=good.id) == "done"
    with pytest.raises(TaskFailedError):
        row.run(0, id=bad.id)


@row("result.state")
def state(row):
    sent = row.task().delay()
    sent.get(timeout=60)
    assert (row.run(0, result=sent), row.run(1, result=sent)) == ("succeeded", True)
    assert row.run(2, id=sent.id)["result"] == "done"
    with pytest.raises(NotFoundError):
        row.run(2, id="tsk_default.unknown")


@row("result.revoke()")
def cancellation(row):
    sent = row.task(queue="nobody").delay()
    row.run(0, id=sent.id)
    assert sent.status() == "cancelled"


@row("raise self.retry(countdown=30)")
def retry(row):
    def later():
        raise row.run(0)

    assert row.attempts(row.task(later, retries=1, backoff_min="1d")) == 2


@row("bind=True")
def own_id(row):
    sent = row.task(lambda: row.run(0)).delay()
    assert sent.get(timeout=60) == sent.id


@row("autoretry_for=(X,)")
def retried_errors(row):
    assert [row.attempts(row.task(fail, retries=1, **row.options(X=kind))) for kind in (OSError, KeyError)] == [2, 1]


@row("max_retries=5")
def retries(row):
    assert row.attempts(row.task(fail, **row.options())) == 6


@row("retry_backoff")
def backoff(row):
    assert row.attempts(row.task(fail, retries=1, **dict.fromkeys(row.code, "300d"))) == 1


@row('rate_limit="100/m"')
def rate(row):
    row.app = Quorate("http://127.0.0.1:1")
    task = row.task(**row.options())
    with Harness(row.app):
        assert row.app.queues.get(task.queue)["rate_per_second"] == pytest.approx(100 / 60)


@row("crontab(hour=3, minute=0)")
@row("beat_schedule")
def schedule(row):
    row.app, calls = Quorate("http://127.0.0.1:1"), []
    row.run(0, given="Europe/Berlin")(lambda: calls.append(1))
    with Harness(row.app) as env:
        env.advance("next")
        wait_until(lambda: calls, "the function has run")


@row("result_expires")
def retention(row):
    row.run(0)
    sent = row.task(queue="mail").delay()
    row.app.tasks.cancel(sent.id)
    row.env.advance("6d")
    assert sent.ready()
    row.env.advance("2d")
    with pytest.raises(NotFoundError):
        sent.ready()


@row("celery inspect")
def inspection(row):
    for path in (row.code[0], row.code[3]):
        assert httpx.get(row.env.url + path, follow_redirects=True).status_code == 200
    assert "default" in row.command(1)
    assert "default" in [queue["name"] for queue in row.run(2)["data"]]


@row("celery purge")
def purge(row):
    for send_purge in (lambda: row.command(0), lambda: row.run(1)):
        sent = row.task(queue="mail").delay()
        send_purge()
        wait_until(sent.ready, "the task is purged")
        assert sent.status() == row.code[2]


@row("result.get()")
def subtask(row):
    inner = row.task()
    assert row.task(lambda: inner.delay().get()).delay().get(timeout=60) == "done"


@row("task_routes")
def routing(row):
    assert row.app.tasks.get(row.run(0, given="nobody")(fail).delay().id)["queue"] == "nobody"


@row("task_prerun")
def attempt_hooks(row):
    ids = []
    for index in (0, 1):
        row.run(index)(lambda task: ids.append(task.id))
    sent = row.task().delay()
    sent.get(timeout=60)
    assert ids == [sent.id] * 2


@row("on_failure")
def end_hooks(row):
    outcomes = []
    for index, task in enumerate((row.task(fail, retries=0), row.task())):
        row.run(index, task=task)(lambda _, outcome: outcomes.append(type(outcome)))
        task.delay()
        row.env.settle()
    assert outcomes == [TaskFailedError, str]


@row("task_always_eager")
def direct_call(row):
    assert row.task()() == "done"


@row("ignore_result")
def unsupported(row):
    with pytest.raises(TypeError, match="retention"):
        row.task(ignore_result=True)


@pytest.mark.parametrize("name", CHECKS)
def test_a_row_works_as_it_is_written(env, name):
    CHECKS[name](Row(env, ROWS[name]))


def test_each_row_has_a_test():
    assert (len(ROWS), set(ROWS)) == (len(TABLE), {*CHECKS, *ELSEWHERE})
    for name, path in ELSEWHERE.items():
        module, function = path.split(".")
        assert hasattr(importlib.import_module(module), function)
        assert all(code in cli.arguments().format_help() for code in ROWS[name] if code.startswith("--"))

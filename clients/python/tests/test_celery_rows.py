"""Runs each row of the table in the guide for Celery's users, in code without an event loop."""

import asyncio
import os
import re
import subprocess
import sys
import textwrap
import uuid
from datetime import timedelta

import flask
import httpx
import pytest

import faulty
from conftest import BINARY, on, wait_until
from quorate_client import NotFoundError, Quorate, Retry, TaskFailedError, current_task
from quorate_client.testing import Harness
from test_celery_guide import GUIDE
from test_django import write_project

TABLE = GUIDE.read_text().split("## Calls and settings\n\n")[1].split("\n\n")[0].splitlines()[2:]
CELLS = [[re.findall("`(.*?)`", cell) for cell in line.split("|")[1:-1]] for line in TABLE]
ROWS = {theirs[0]: ours + notes for theirs, ours, notes in CELLS}
"""The code in each row, by its first name of Celery."""

CHECKS = {}


def row(name):
    return lambda check: CHECKS.setdefault(name, check)


class Row:
    def __init__(self, env, code, fixture):
        self.fixture = fixture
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


@row("self.update_state(meta=…)")
def progress(row):
    sent = row.task(lambda: row.run(0, meta={"done": 3})).delay()
    sent.get(timeout=60)
    assert row.run(1, id=sent.id) == {"done": 3}


@row("FlaskTask")
def app_context(row):
    app, web = Quorate("http://127.0.0.1:1"), flask.Flask("web")
    task = app.task(name="name")(lambda: flask.current_app.name)

    async def run():
        row.run(0, web=web)
        async with Harness(app):
            return await task.delay().get(timeout=60)

    assert asyncio.run(run()) == "web"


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


@row("chain")
def group(row):
    """`test_celery_guide` runs the workflows that this row links to."""
    task = row.task(lambda number: 2 * number)
    sent = eval(row.code[0].replace("…", "task.s(1), task.s(2)"), {"app": row.app, "task": task})
    assert [one.get(timeout=60) for one in sent] == [2, 4]


@row("soft_time_limit")
def time_limit(row):
    async def hang():
        await asyncio.Event().wait()

    sent = row.task(hang, retries=1, **{row.code[0].removesuffix("="): "10ms"}).delay()
    with pytest.raises(TaskFailedError, match="took longer than") as raised:
        sent.get(timeout=60)
    assert raised.value.task["attempts"] == 2


@row("visibility_timeout")
def lease(row):
    lab = row.fixture("clock_lab")
    worker = lab.worker(f"{row.code[0]}=20m")
    sent = lab.send(faulty.healthy, "never", retries=0)
    lab.started("healthy")
    worker.process.kill()
    lab.advance("10m")
    assert sent.status() == "running"
    lab.advance("20m")
    assert "ran out" in lab.error(sent)


@row("--concurrency")
def pool(row):
    lab = row.fixture("clock_lab")
    lab.worker("--concurrency=2")
    sent = [lab.send(faulty.healthy, "gate") for _ in range(3)]
    lab.started("healthy", 2)
    lab.open("gate")
    assert len({one.wait(timeout=60) for one in sent}) == 2


@row("worker_max_tasks_per_child")
def replacement(row):
    lab = row.fixture("clock_lab")
    lab.worker(f"{row.code[0]}=1")
    assert len({lab.send(faulty.healthy).wait(timeout=60) for _ in range(2)}) == 2


@row("worker_prefetch_multiplier")
def prefetching(row):
    lab = row.fixture("clock_lab")
    task = on(lab.app, faulty.healthy).with_options(queue=lab.queue)
    lab.worker("--concurrency=1", "--lease=10m")
    sent = lab.app.sync.enqueue_all([task.s()] * 10 + [task.s("gate")] * 3)
    wait_until(lambda: any(one.status() == "running" for one in sent[10:]), "the first worker has leased a long task")
    lab.worker()
    lab.started("healthy", len(sent))
    lab.open("gate")
    lab.assert_first_attempts_succeed(sent)


def in_django(row, code):
    """Runs code in a project that has the task `send`."""
    files = {
        "settings.py": """
            INSTALLED_APPS = ["quorate_client.django", "mail"]
            DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
        """,
        "mail/tasks.py": """
            from quorate_client.django import app
            @app.task(queue="django")
            def send(): ...
        """,
    }
    folder = row.fixture("tmp_path")
    command = [sys.executable, "-c", f"import django; django.setup()\n{textwrap.dedent(code)}"]
    subprocess.run(command, cwd=folder, env=write_project(folder, files, [row.env.url]), check=True)


@row("autodiscover_tasks()")
def discovery(row):
    in_django(row, f"from {row.code[0]} import app; assert 'mail.tasks.send' in app.functions")


@row("delay_on_commit")
def after_commit(row):
    code = f"""
        from django.db import transaction
        from mail.tasks import app, send
        with transaction.atomic():
            sent = [send.delay_on_commit(), send.{row.code[0]}()]
            assert app.tasks.list(queue="django")["data"] == []
        assert [one.status() for one in sent] == ["queued"] * 2
    """
    in_django(row, code)


@pytest.mark.parametrize("name", CHECKS)
def test_a_row_works_as_it_is_written(env, name, request):
    CHECKS[name](Row(env, ROWS[name], request.getfixturevalue))


def test_each_row_has_a_test():
    assert (len(ROWS), set(ROWS)) == (len(TABLE), set(CHECKS))

"""Django with PostgreSQL: independent attempts, the tasks of a transaction, and the example through a deploy."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest

import postgres
from conftest import wait_until
from quorate_client import Quorate
from quorate_client.testing.node import node_in_memory
from test_django import EXAMPLE, serving, write_project


@pytest.fixture(scope="module")
def database():
    with postgres.server() as environment:
        yield environment


@pytest.fixture
def sql(database):
    """Runs a statement, and returns the first row."""
    with postgres.connect(database) as connection:
        yield lambda text: cursor.fetchone() if (cursor := connection.execute(text)).description else None


PROJECT = {
    "settings.py": """
        INSTALLED_APPS = ["quorate_client.django", "shop"]
        DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "CONN_MAX_AGE": 600}}
    """,
    "shop/tasks.py": """
        from asgiref.sync import sync_to_async
        from django.db import connection, transaction
        from quorate_client.django import app

        def query(text):
            with connection.cursor() as cursor:
                cursor.execute(text)
                return cursor.description and cursor.fetchone()[0]

        @app.task(queue="orm", retries=1)
        async def run_async(*texts):
            return [await sync_to_async(query)(text) for text in texts]

        @app.task(queue="orm", retries=0)
        def run_plain(text, leaves_transaction=False):
            if leaves_transaction:
                transaction.atomic().__enter__()
            return query(text)
    """,
    "transactions.py": """
        import django, os, pytest
        django.setup()
        from django.db import transaction
        from quorate_client import InvalidRequestError, NodesUnreachableError, Quorate
        from shop.tasks import app, query, run_plain

        mail = run_plain.with_options(queue="unserved")
        def state():
            return query("select count(*) from sales"), app.sync.queues.get("unserved")["counts"]["queued"]

        query("create table sales (number int)")
        for invalid in (mail.s("x" * 70_000), mail.with_options(priority=77).s("x")):
            for send in (invalid.delay, lambda: app.sync.enqueue_all([mail.s("x"), invalid])):
                with pytest.raises(InvalidRequestError, match="shop.tasks.run_plain"), transaction.atomic():
                    query("insert into sales values (1)")
                    mail.delay("x")
                    send()
        assert state() == (0, 0)

        class Shelf:
            async def encode(self, value):
                return "kept elsewhere"
            async def decode(self, data):
                raise AssertionError("nothing is read")

        with transaction.atomic():
            Quorate(os.environ["QUORATE_URL"], codec=Shelf()).send_task("large", ["x" * 70_000], queue="large")
        assert app.sync.queues.get("large")["counts"]["queued"] == 1

        away = Quorate("http://127.0.0.1:1", timeout=0.01)
        with pytest.raises(NodesUnreachableError), transaction.atomic():
            query("insert into sales values (1)")
            away.send_task("lost")
            mail.delay("x")
            mail.delay("x")
            with transaction.atomic():
                mail.delay("x")
                transaction.set_rollback(True)
        assert state() == (1, 2)
    """,
}


def test_a_refused_task_prevents_the_commit_and_a_failed_one_drops_no_other(database, tmp_path):
    with node_in_memory() as url:
        environment = write_project(tmp_path, PROJECT, [url]) | database
        subprocess.run([sys.executable, "transactions.py"], cwd=tmp_path, env=environment, check=True)


def test_each_attempt_is_as_independent_as_a_request(database, sql, tmp_path):
    worker = ["-m", "django", "quorate_worker"]
    with node_in_memory() as url, contextlib.closing(Quorate(url).sync) as cluster:
        environment, app = write_project(tmp_path, PROJECT, [url]) | database, cluster._app

        def send(name, *args):
            return app.send_task(name, args, queue="orm")

        with serving(worker, tmp_path, environment, tmp_path / "worker.log", "serves"):
            sql("select pg_advisory_lock(1)")
            own = "select pg_backend_pid()"
            blocked = send("run_async", own, "select pg_advisory_xact_lock(1)", own)
            wait_until(lambda: sql("select count(*) from pg_locks where not granted") == (1,), "a query waits")
            (other,) = send("run_async", own).wait(timeout=30)
            sql("select pg_advisory_unlock(1)")
            before, _, after = blocked.wait(timeout=30)
            assert before == after != other
            closed = f"select count(*) from pg_stat_activity where pid in ({before}, {other})"
            wait_until(lambda: sql(closed) == (0,), "the connections end with their attempts")

            sql("create table notes (text text)")
            send("run_plain", "insert into notes values ('left open')", True).wait(timeout=30)
            kept = [
                send("run_plain", "insert into notes values ('b') returning pg_backend_pid()").wait(30) for _ in "ab"
            ]
            assert (sql("select string_agg(text, '') from notes"), kept[0]) == (("bb",), kept[1])


PLACE_ORDERS = """
from django.test import Client
web = Client(headers={"host": "localhost"})
assert {web.post("/orders", {"total": "2"}).status_code for _ in range(30)} == {202}
"""


def test_each_effect_of_the_example_happens_once_through_a_deploy_and_a_killed_worker(database, sql):
    def manage(*arguments):
        return subprocess.Popen([sys.executable, "manage.py", *arguments], cwd=EXAMPLE, env=environment)

    def start_worker():
        worker = workers.enter_context(manage("quorate_worker", "--concurrency=8", "--lease=2s", "--grace=200ms"))
        workers.callback(worker.kill)
        return worker

    def wait_for_both_kinds(since):
        """Waits until a plain and an async task of the latest worker are in the middle of their queries."""
        waiting = f"from pg_stat_activity where wait_event_type = 'Lock' and backend_start > '{since}'"
        kinds = f"select count(distinct query like '%FOR UPDATE%') {waiting}"
        wait_until(lambda: sql(kinds) == (2,), "both kinds of tasks wait for the lock", 60)

    with node_in_memory() as url, contextlib.ExitStack() as workers, postgres.connect(database) as other:
        environment = {**os.environ, **database, "QUORATE_URL": url}
        cluster = workers.enter_context(contextlib.closing(Quorate(url).sync))
        assert manage("migrate").wait() == manage("shell", "-c", PLACE_ORDERS).wait() == 0
        for queue in ("receipts", "points"):
            cluster.queues.configure(queue, concurrency=4)
        with other.transaction():
            other.execute("lock table orders_order, orders_points in exclusive mode")
            (since,), old = sql("select now()"), start_worker()
            wait_for_both_kinds(since)
            old.terminate()
            assert old.wait(timeout=60) == 0
            (since,), new = sql("select now()"), start_worker()
            wait_for_both_kinds(since)
            # Its children go on and commit, but nobody reports that.
            new.send_signal(signal.SIGSTOP)
        effects = "select sum(receipts_written), (select count(*) from orders_points) from orders_order"
        wait_until(lambda: all(sql(effects)), "both kinds of tasks have had effects")
        new.kill()
        start_worker()
        wait_until(lambda: len(cluster.tasks.list(status="succeeded", limit=100)["data"]) == 60, "all are done", 60)
        assert sql(effects) == (30, 30)
        assert sql("select count(distinct order_id), sum(amount) from orders_points") == (30, 60)

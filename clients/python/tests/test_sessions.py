"""Tasks do not commit or roll back each other's rows."""

import asyncio
import contextlib
import functools
import logging
import queue
import sqlite3
import threading

import httpx
import pytest
from flask import Flask, current_app
from flask.globals import app_ctx
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from conftest import wait_until
from quorate_client import Actor, Quorate
from quorate_client.worker.placement import Placement, warn_about_sessions


@pytest.fixture
def rows(tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as db:
        db.execute("create table invoice (id integer primary key)")
        yield lambda: [number for (number,) in db.execute("select id from invoice order by id")]


def send(lab, name, numbers):
    return [lab.app.send_task(name, [number], queue=lab.queue, retries=0) for number in numbers]


def wait_for_all(results):
    wait_until(lambda: all(result.ready() for result in results), "all tasks have ended", timeout=60)


@pytest.mark.both_children
def test_each_attempt_has_its_own_session_of_flask_sqlalchemy(lab, rows):
    lab.worker(module="flask_app")
    processes = {"bill": 3, "bill_in_thread": 1, "bill_in_loop": 1}
    results = [result for at, name in enumerate(processes) for result in send(lab, name, range(3 * at, 3 * at + 3))]
    assert {name: len(set(lab.started(name, 3))) for name in processes} == processes
    lab.open("gate")
    wait_for_all(results)
    assert [result.status() for result in results] == ["succeeded", "succeeded", "failed"] * 3
    # These commit in the processes in which a failed task has left its row.
    wait_for_all(send(lab, "bill", (9, 12, 15, 18)))
    assert rows() == [0, 3, 6, 9, 12, 15, 18]
    assert {"0 NoneType ['number']", "5 ValueError ['number']", "8 ValueError ['number']"} < set(lab.notes("teardown"))


def test_an_object_from_the_import_stays_usable_and_a_failed_task_leaves_no_row(lab, rows, monkeypatch):
    monkeypatch.setenv("KEEPS_OBJECT", "1")
    with contextlib.closing(sqlite3.connect(lab.folder / "db")) as db, db:
        db.execute("insert into invoice values (100)")
    lab.worker("--concurrency=1", module="flask_app")
    lab.open("gate")
    results = send(lab, "bill", (2, 3)) + send(lab, "uses_first", [0])
    wait_for_all(results)
    assert (results[-1].wait(timeout=60), rows()) == (100, [3, 100])


def test_tasks_with_one_session_have_their_own_processes_or_take_turns(lab, rows):
    worker = lab.worker("--max-isolated=2", module="flask_app")
    isolated, in_turn = send(lab, "own_session", range(3)), send(lab, "in_turn", range(4))
    wait_until(lambda: all(one.status() == "running" for one in isolated + in_turn), "the worker has all tasks")
    assert (len(set(lab.started("own_session", 2))), len(lab.started("in_turn"))) == (2, 1)
    lab.open("gate")
    assert len({result.wait(timeout=60) for result in isolated}) == 2
    assert sorted(result.wait(timeout=60) for result in in_turn) == [1, 2, 3, 4]
    assert rows() == [0, 2]
    assert "each process of `own_session` has its own `dice`" in worker.text()
    assert "`in_turn` shares the database session `session`, so its tasks run one at a time" in worker.text()


async def test_steps_have_their_own_contexts_and_the_teardown_cannot_fail_them(quorate_test, caplog):
    app, web, contexts, ended = Quorate("http://127.0.0.1:1"), Flask("web"), [], []

    @web.teardown_appcontext
    def tear_down(error):
        ended.append(app_ctx._get_current_object())
        if ended[-1] in contexts[-1:] and len(contexts) == 2:
            raise OSError("down")

    def step(pushes):
        contexts.append(app_ctx._get_current_object())
        if pushes:
            current_app.app_context().push()

    @app.workflow
    async def flow(ctx):
        await ctx.step(step, True)
        await ctx.step(step, False)

    with web.app_context() as outer:
        async with quorate_test(app):
            await (await flow.start()).get(timeout=60)
    assert (len({outer, *contexts}), len(ended)) == (3, 4)
    assert caplog.text.count("the teardown of Flask's app context failed") == 1


def test_the_rule_finds_sessions_and_warns_where_it_cannot_protect_them(caplog):
    app, counts, lock, jobs = Quorate(), {}, threading.Lock(), queue.Queue()
    session, registry, lazy, web = Session(), scoped_session(sessionmaker()), None, None
    table = sqlite3.connect(":memory:", check_same_thread=False)
    autocommit = sqlite3.connect(":memory:", check_same_thread=False, isolation_level=None)
    cursor, sessions = table.cursor(), {"main": session}

    @functools.cache
    def cached():
        return Session()

    @app.task
    def alone():
        session.commit()

    @app.task
    def guarded():
        with lock:
            session.commit()

    @app.task
    def beside_a_lock():
        with lock:
            counts["runs"] = 1
        session.commit()

    @app.task
    def per_thread():
        counts["runs"] = registry.commit(), autocommit.execute("select 1")

    @app.task
    def with_cursor():
        cursor.execute("select 1")

    @app.task
    def opens_it_once():
        nonlocal lazy
        if lazy is None:
            lazy = Session()
        lazy.commit()

    @app.task
    def from_cache():
        counts["runs"] = cached().commit()

    @app.task
    def opens_a_client():
        nonlocal web
        web = httpx.Client()

    @app.task
    def waits_for_a_queue():
        session.add(jobs.get())

    @app.task
    def waits_for_a_task():
        table.execute(with_cursor.delay().wait())

    @app.task
    async def in_a_loop():
        session.commit()

    @app.task
    async def per_thread_in_a_loop():
        registry.commit()

    @app.task
    def sends_a_task():
        alone.delay(counts.get("runs"))
        sessions["main"].commit()

    @app.task(isolated=False)
    def chosen():
        session.commit()

    def warned(words):
        return {record.args[0] for record in caplog.records if words in record.message}

    with contextlib.closing(table), contextlib.closing(autocommit), caplog.at_level(logging.WARNING):
        placement = Placement(app.functions, can_isolate=True)
        in_turn = {name for name, task in app.functions.items() if isinstance(placement.turn_of(task), asyncio.Lock)}
        assert placement.isolated == {"alone"}
        assert placement.shared == set(app.functions) - {"alone", "in_a_loop", "per_thread_in_a_loop"}
        assert in_turn == warned("one at a time")
        assert in_turn == {"beside_a_lock", "with_cursor", "opens_it_once", "from_cache", "sends_a_task"}
        assert warned("each other's rows") == {
            "waits_for_a_queue",
            "waits_for_a_task",
            "in_a_loop",
            "per_thread_in_a_loop",
        }
        assert isinstance(Placement(app.functions, can_isolate=False).turn_of(alone), asyncio.Lock)


def test_sessions_in_steps_and_actors_get_a_warning(caplog):
    app, session = Quorate(), Session()

    @app.task
    def save():
        session.commit()

    @app.workflow
    async def as_step(ctx):
        await ctx.step(save)

    @app.workflow
    async def as_child(ctx):
        await ctx.call(save)

    @app.actor
    class Cart(Actor[None]):
        def add(self):
            session.commit()

    warn_about_sessions(app.kinds)
    assert [record.args for record in caplog.records] == [("as_step", "session"), ("Cart.add", "session")]

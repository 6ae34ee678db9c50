"""Tasks do not commit or roll back each other's rows."""

import asyncio
import contextlib
import functools
import logging
import queue
import runpy
import sqlite3
import subprocess
import sys
import threading

import httpx
import pytest
from flask import Flask, current_app
from flask.globals import app_ctx
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from conftest import HERE, STARTS, wait_until
from quorate_client import Actor, Quorate
from quorate_client.errors import DeclarationError
from quorate_client.worker.placement import Placement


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


def test_the_rule_finds_sessions_and_protects_each(caplog):
    app, counts, lock = Quorate(), {}, threading.Lock()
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
    async def in_a_loop_with_memory():
        counts["runs"] = session.commit()

    @app.task(isolated=True)
    def asks_for_isolation():
        session.commit()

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
        placement = Placement(app, can_isolate=True)
        isolated = {name for name, task in app.functions.items() if placement.is_isolated(task)}
        assert isolated == {"alone", "in_a_loop", "per_thread_in_a_loop", "asks_for_isolation"}
        assert placement.shared == set(app.functions) - isolated
        in_turn = taking_turns(placement, app.functions)
        assert in_turn == warned("one at a time")
        with_memory = {"beside_a_lock", "with_cursor", "opens_it_once", "from_cache", "sends_a_task"}
        assert in_turn == with_memory | {"in_a_loop_with_memory"}
        assert taking_turns(Placement(app, can_isolate=False, has_processes=False), app.functions) == in_turn | isolated


def taking_turns(placement, declared):
    return {name for name, code in declared.items() if isinstance(placement.turn_of(code), asyncio.Lock)}


def test_the_rule_finds_sessions_in_steps_actors_and_consumers():
    app, session, registry, counts = Quorate(), Session(), scoped_session(sessionmaker()), {}

    @app.task
    def save():
        session.commit()

    @app.task
    def count():
        counts["runs"] = 1

    async def in_a_loop():
        registry.commit()

    @app.workflow
    async def as_step(ctx):
        await ctx.step(save)
        await ctx.send(Cart.ref("a").method(Cart.add))

    @app.workflow(lanes=2)
    async def as_undo(ctx):
        ctx.on_failure(save)

    @app.workflow
    async def as_child(ctx):
        await ctx.call(save)

    @app.workflow
    async def per_thread(ctx):
        await ctx.step(lambda: registry.commit())

    @app.workflow
    async def per_thread_in_a_loop(ctx):
        await ctx.step(in_a_loop)

    @app.workflow
    async def with_memory(ctx):
        await ctx.step(lambda: session.add(counts["runs"]))

    @app.actor
    class Cart(Actor[int]):
        db = session

        def add(self):
            self.state = self.db.commit()

    @app.consumer("rows")
    async def copy(changes):
        session.commit()
        count.delay()

    placement = Placement(app, can_isolate=True)
    isolated = {lane for lane, kind in app.kinds.items() if placement.is_isolated(kind)}
    assert isolated == {"as_step", "as_undo.0", "as_undo.1", "per_thread_in_a_loop", "Cart"}
    assert taking_turns(placement, app.kinds) == {"with_memory"}
    assert placement.is_isolated(app.consumers["rows"].task)
    assert taking_turns(Placement(app, can_isolate=False), app.kinds) == isolated | {"with_memory"}


def test_code_that_would_wait_while_it_has_the_turn_is_refused():
    session, jobs = Session(), queue.Queue()

    def app_with(function, **options):
        app = Quorate()
        app.task(**options)(function)
        app.actor(Cart)
        return app

    class Cart(Actor[None]):
        def add(self):
            session.commit()

    def waits_for_a_queue():
        session.add(jobs.get())

    def waits_for_a_task(task):
        session.add(task.delay().wait())

    def calls_an_actor():
        session.add(Cart.ref("a").call(Cart.add))

    for function in (waits_for_a_queue, waits_for_a_task, calls_an_actor):
        with pytest.raises(DeclarationError, match=f"`{function.__name__}` shares the database session `session`"):
            Placement(app_with(function), can_isolate=function is waits_for_a_queue)
        assert function.__name__ in Placement(app_with(function, isolated=False), can_isolate=False).shared


def test_a_worker_that_cannot_protect_a_session_exits_with_2():
    command = [sys.executable, *STARTS["forked"], "waiting_with_session:app"]
    ended = subprocess.run(command, cwd=HERE, capture_output=True, text=True, timeout=60, check=False)
    assert ended.returncode == 2
    assert "error: `store_next` shares the database session `session`" in ended.stderr


@pytest.mark.parametrize(("isolated_max", "at_once"), [(4, 4), (0, 1)])
async def test_async_tasks_steps_and_actors_commit_only_their_own_rows(
    lab, start_worker, monkeypatch, isolated_max, at_once
):
    monkeypatch.setenv("BILLING", lab.queue)
    monkeypatch.setenv("WORK_FOLDER", str(lab.folder))
    monkeypatch.setenv("QUORATE_URL", ",".join(lab.app.nodes))
    billing = runpy.run_path(str(HERE / "billing.py"))
    till = billing["Till"]
    start_worker(f"--max-isolated={isolated_max}", module="billing")
    run = await billing["bills"].start(["a", "b"])
    tasks = [await billing["bill"].delay(row) for row in "cd"]
    ended = asyncio.gather(run.get(timeout=60), *[task.get(timeout=60) for task in tasks])
    called = asyncio.ensure_future(till.ref("one", timeout=60).call(till.bill, "e"))
    assert len(set(await asyncio.to_thread(lab.started, "begun", at_once))) == at_once
    lab.open("gate")
    assert [*await ended, await called] == [[["a"], ["b"]], ["c"], ["d"], ["e"]]
    await billing["app"].close()


async def test_only_the_steps_with_the_session_take_turns_and_a_late_thread_keeps_its_turn(quorate_test):
    app, session = Quorate("http://127.0.0.1:1"), Session()

    def hangs():
        try:
            wait_until(lambda: False, "the step is interrupted")
        finally:
            # The timeout has passed. A step that got the turn now would find no row.
            with contextlib.suppress(AssertionError):
                wait_until(lambda: "next" in session.info, "the next step has started", timeout=0.2)
            session.info["row"] = "late"

    def reads():
        session.info["next"] = True
        return session.info.get("row")

    async def waits():
        await asyncio.to_thread(wait_until, lambda: "next" in peek(), "the steps with the session have run")

    peek = session.info.keys

    @app.workflow
    async def flow(ctx):
        steps = ctx.step(waits), ctx.options(timeout=0.2, retries=0).step(hangs), ctx.step(reads)
        waited, _, row = await asyncio.gather(*steps, return_exceptions=True)
        return [waited is None, row]

    async with quorate_test(app):
        assert await (await flow.start()).get(timeout=60) == [True, "late"]

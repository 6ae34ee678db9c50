"""Each call works with and without an event loop, and gives no false answer if its `await` is missing."""

import asyncio
import contextlib
import inspect
import operator
import pickle
import uuid

import anyio
import pytest

from quorate_client import NotFoundError, Quorate
from quorate_client.api.modes import Resource


@pytest.fixture
def notes(app):
    return app.collection(f"notes-{uuid.uuid4().hex[:8]}", indexes=["text"])


def run(awaitable):
    """Unlike `asyncio.run`, it leaves the loop of the fixtures in place."""
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        return loop.run_until_complete(awaitable)


def parameters(resource):
    members = inspect.getmembers(resource, inspect.ismethod)
    return {name: inspect.signature(method).parameters for name, method in members if not name.startswith("_")}


def test_app_sync_has_each_method_with_the_same_parameters():
    app = Quorate("http://127.0.0.1:1")
    names = [name for name, member in vars(app).items() if isinstance(member, Resource)]
    assert {"orders", "runs", "feed"} <= set(names)
    pairs = [(getattr(app, name), getattr(app.sync, name)) for name in names]
    for awaited, blocking in [*pairs, (app.collection("any"), app.sync.collection("any"))]:
        assert parameters(awaited) == parameters(blocking) != {}
        for name in parameters(blocking):
            method = getattr(blocking, name)
            assert not inspect.iscoroutinefunction(method)
            assert not inspect.isasyncgenfunction(method)
    own = {name for name, _ in inspect.getmembers(Quorate, inspect.iscoroutinefunction)}
    for name in {"enqueue_all", *own}:
        assert parameters(app)[name] == parameters(app.sync)[name]


def test_a_resource_cannot_have_a_method_without_a_blocking_form():
    with pytest.raises(TypeError, match="needs @Request"):

        class Coupons(Resource):
            async def redeem(self): ...


def test_writes_without_an_event_loop_block(app, notes):
    sku = uuid.uuid4().hex
    version = notes.put("a", {"text": "milk"})
    app.documents.patch(notes.name, "a", {"done": True}, if_version=version)
    app.inventory.put(sku, on_hand=3)
    [sent] = app.enqueue_all([app.task(queue=sku)(lambda: None).s()])
    assert notes.only("done").find_one(text="milk")["document"] == {"done": True}
    assert notes.find_one(text="tea") is None
    assert (app.sync.inventory.get(sku)["on_hand"], sent.status()) == (3, "queued")
    notes.delete("a")
    with pytest.raises(NotFoundError):
        notes.get("a")


@pytest.mark.parametrize("document", [{"a": 1}, [1], "text", 7, 1.5])
def test_the_answer_of_a_blocking_call_also_runs_as_a_coroutine(notes, document):
    version = run(notes.put("a", document))
    assert run(notes.get_with_version("a")) == (document, version)
    answer = notes.get("a")
    assert answer == document
    for plain in (run(answer), pickle.loads(pickle.dumps(answer))):
        assert (plain, type(plain)) == (document, type(document))


async def test_a_write_without_await_in_an_event_loop_takes_effect_in_order(app, notes):
    with pytest.warns(RuntimeWarning, match="without `await`"):
        notes.put("a", {"text": "milk"})
    assert await notes.patch("a", {"done": True}) == {"text": "milk", "done": True}


async def test_a_start_and_a_cancel_of_a_workflow_without_await_take_effect(app):
    @app.workflow(name=f"unawaited-{uuid.uuid4().hex[:8]}")
    async def flow(ctx): ...

    with pytest.warns(RuntimeWarning, match="without `await`"):
        flow.start(key="one")
    with pytest.warns(RuntimeWarning, match="without `await`"):
        flow.handle("one").cancel(force=True)
    assert (await flow.handle("one").info())["status"] == "cancelled"


async def test_the_error_of_a_write_without_await_is_logged(notes, caplog):
    with pytest.warns(RuntimeWarning, match="without `await`"):
        notes.patch("absent", {})
    assert "NotFoundError" in caplog.text


async def test_a_write_that_was_closed_cancelled_or_kept_for_later_has_no_effect(notes):
    notes.put("closed", {}).close()
    cancelled = asyncio.create_task(notes.put("cancelled", {}))
    cancelled.cancel()
    kept = [notes.put("kept", {})]
    await asyncio.wait([cancelled])
    with pytest.warns(RuntimeWarning, match="never awaited"):
        kept.clear()
    assert await notes.count() == 0


async def test_libraries_take_a_call_for_a_coroutine(notes):
    call = notes.put("a", {})
    assert inspect.iscoroutine(call)
    await asyncio.gather(call, asyncio.wait_for(notes.put("b", {}), 30))
    async with anyio.create_task_group() as group:
        group.start_soon(notes.put, "c", {})
    assert await notes.count() == 3


@pytest.mark.parametrize("check", [bool, lambda call: call == "succeeded", lambda call: call in ("failed", 0)])
async def test_a_call_without_await_is_no_condition(check):
    app = Quorate("http://127.0.0.1:1")
    result = app.result("tsk_mail.1")
    for call in (result.ready, result.status, result.get, app.collection("users").count):
        with pytest.raises(TypeError, match="needs `await`"):
            check(call())


def test_celerys_checks_of_a_status_raise(lab):
    result = lab.app.send_task("unknown", queue=lab.queue)
    status = result.status()
    assert (status == "queued", status != "queued", status in {"queued"}, f"{status}") == (True, False, True, "queued")
    for compare in (operator.eq, operator.ne):
        for left, right in ((status, "PENDING"), ("SUCCESS", status), (result.status, "queued")):
            with pytest.raises(TypeError, match=r"result.status\(\) =="):
                compare(left, right)
    for use in (frozenset({"SUCCESS"}).__contains__, str):
        with pytest.raises(TypeError, match="is a method"):
            use(result.status)

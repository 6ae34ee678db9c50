"""The feed, and consumers of it."""

import asyncio
import contextlib
from collections.abc import Callable

import httpx
import pytest

from conftest import wait_until
from quorate_client import ConflictError, CursorGoneError, InvalidRequestError, NotFoundError, Quorate
from quorate_client.api.feed import Change, Feed, FeedInfo
from quorate_client.consumer_cursors import COLLECTION, RESET
from quorate_client.testing.node import node_in_memory
from quorate_client.worker import Worker

JSON = {"content-type": "application/json"}


@pytest.fixture
async def alone():
    """An app with a node of its own, because the feed's settings are for the whole cluster."""
    with node_in_memory() as url:
        app = Quorate(url)
        yield app
        await app.close()
        app.sync.close()


@contextlib.asynccontextmanager
async def working(app, concurrency=1):
    worker = Worker(app, concurrency=concurrency)
    await worker.register()
    running = asyncio.create_task(worker.run())
    try:
        yield worker
    finally:
        worker.stop()
        await running


async def until(condition, why):
    await asyncio.to_thread(wait_until, condition, why)


async def test_one_loop_loads_and_then_follows_and_bad_cursors_have_their_errors(alone):
    with pytest.raises(ConflictError, match="feed-off"):
        await alone.feed.page(0)
    for number in range(20):
        await alone.documents.put("notes", str(number), {"number": number})
    parts = [part["part"] for part in (await alone.feed.configure(["document"], retention="1h"))["parts"]]
    seen, cursors = {}, {}

    async def follow(part):
        async for page in alone.feed.read(part, cursor="snapshot", types=["document"], include=["state"], limit=2):
            seen.update({change["id"]: (change["change"], change["state"]) for change in page["data"]})
            if not page["has_more"]:
                cursors[part] = page["cursor"]

    following = [asyncio.create_task(follow(part)) for part in parts]
    await until(lambda: len(cursors) == len(parts), "all parts are loaded")
    assert seen == {f"notes:{number}": ("snapshot", {"number": number}) for number in range(20)}
    await alone.documents.put("notes", "3", {"number": -3})
    await until(lambda: seen["notes:3"] == ("updated", {"number": -3}), "the change has come")
    for task in following:
        task.cancel()

    pages = [page for part in parts for page in alone.sync.feed.read(part, "snapshot", limit=2, follow=False)]
    assert sorted(change["id"] for page in pages for change in page["data"]) == sorted(seen)
    with pytest.raises(InvalidRequestError, match="invalid-cursor"):
        await alone.feed.page(0, "forged")
    await alone.feed.configure(["document", "order"])
    with pytest.raises(CursorGoneError, match="feed-reset"):
        await alone.feed.page(0, cursors[0])


def test_a_number_with_too_many_digits_for_int_does_not_halt_a_reader():
    with node_in_memory() as url, contextlib.closing(Quorate(url).sync) as app:
        httpx.put(f"{url}/v1/documents/notes/long", content=f"[1, 1{'0' * 5000}]", headers=JSON).raise_for_status()
        parts = app.feed.configure(["document"])["parts"]
        pages = [app.feed.page(part["part"], "snapshot", include=["state"]) for part in parts]
    assert [change["state"] for page in pages for change in page["data"]] == [[1, 10**5000]]


async def test_a_consumer_gets_a_page_again_after_an_exception_and_the_next_worker_goes_on(alone):
    await alone.documents.put("notes", "old", 1)
    await alone.feed.configure(["document"])
    failed, seen = [], []

    @alone.consumer("search", types=["document"])
    async def index(changes):
        if not failed and any(change["id"] == "notes:new" for change in changes):
            failed.append(changes)
            raise RuntimeError("the index is down")
        seen.extend((change["id"], change["state"]) for change in changes)

    @alone.task
    async def other():
        return "a consumer without changes takes no place"

    async with working(alone):
        await until(lambda: seen, "the snapshot has come")
        await alone.documents.put("notes", "new", 2)
        await until(lambda: ("notes:new", 2) in seen, "the page was repeated")
        assert failed
        assert await other.delay().get(timeout=30)
    async with working(alone):
        await alone.documents.put("notes", "later", 3)
        await until(lambda: ("notes:later", 3) in seen, "the next worker goes on")
    assert seen.count(("notes:old", 1)) == 1
    assert not [name for name, _ in seen if name.startswith(COLLECTION)]


async def miss_a_deletion(app: Quorate, name: str) -> None:
    await app.feed.configure([])
    await app.documents.delete("notes", name)
    await app.feed.configure(["document"])


async def test_a_consumer_that_has_missed_changes_stops_until_it_has_on_reset(alone, caplog):
    await alone.feed.configure(["document"])
    notes, index, resets = await put_notes(alone), set(), []

    def add(changes):
        index.update(change["id"] for change in changes)

    async def clear():
        resets.append(len(index))
        if len(resets) == 1:
            raise RuntimeError("the index is down")
        index.clear()

    alone.consumer("search")(add)
    async with working(alone):
        await until(lambda: index == notes, "the snapshot has come")
    await miss_a_deletion(alone, "7")
    await alone.documents.put("notes", "new", 1)
    async with working(alone):
        await until(lambda: "`search` has stopped in part" in caplog.text, "the consumer has failed")
    assert index == notes

    alone.consumer("search", on_reset=clear)(add)
    async with working(alone), working(alone):
        await until(lambda: index == notes - {"notes:7"} | {"notes:new"}, "the consumer has started over")
    assert resets == [len(notes)] * 2


async def test_on_reset_waits_for_the_page_that_is_in_progress(alone):
    parts = len((await alone.feed.configure(["document"]))["parts"])
    notes, index = await put_notes(alone), set()
    has_page, may_end = asyncio.Event(), asyncio.Event()

    @alone.consumer("search", on_reset=index.clear)
    async def add(changes):
        if any(change["id"] == "notes:7" for change in changes):
            has_page.set()
            await may_end.wait()
        index.update(change["id"] for change in changes)

    def has_stopped():
        cursors = [alone.sync.documents.get(COLLECTION, f"search@{part}") for part in range(parts)]
        return cursors == [{"cursor": RESET}] * parts

    async with working(alone, concurrency=4):
        try:
            await until(has_page.is_set, "a part has the page with the document")
            await until(lambda: index, "another part is loaded")
            await miss_a_deletion(alone, "7")
            await until(has_stopped, "all parts wait for the reset")
        finally:
            may_end.set()
        await until(lambda: index == notes - {"notes:7"}, "the consumer has started over")


async def test_a_consumer_warns_once_that_the_feed_is_off_and_begins_when_it_is_on(alone, caplog, monkeypatch):
    monkeypatch.setattr("quorate_client.consumer.WARNING_SECONDS", 3600)
    monkeypatch.setattr("quorate_client.consumer.RETRY_SECONDS", 0.05)
    seen = []
    alone.consumer("search")(lambda changes: seen.extend(changes))
    async with working(alone):
        await until(lambda: "feed-off" in caplog.text, "the worker has warned")
        await alone.documents.put("notes", "a", 1)
        await alone.feed.configure(["document"])
        await until(lambda: seen, "the snapshot has come")
    assert caplog.text.count("feed-off") == 1


@pytest.fixture
def grow(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """The feed lists only its first part until this is called, so a test decides when the other parts appear."""
    get, is_grown = Feed.get, asyncio.Event()

    async def get_listed(feed: Feed) -> FeedInfo:
        info = await get(feed)
        return info if is_grown.is_set() else {**info, "parts": info["parts"][:1]}

    monkeypatch.setattr(Feed, "get", get_listed)
    monkeypatch.setattr("quorate_client.consumer.PARTS_SECONDS", 0.05)
    return is_grown.set


async def put_notes(app: Quorate) -> set[str]:
    """Stores enough documents for every part, and returns their ids in the feed."""
    for number in range(40):
        await app.documents.put("notes", str(number), number)
    return {f"notes:{number}" for number in range(40)}


async def test_new_parts_get_a_snapshot_after_the_page_in_progress(
    alone: Quorate, grow: Callable[[], None], caplog: pytest.LogCaptureFixture
) -> None:
    await alone.feed.configure(["document"])
    notes = await put_notes(alone)
    begun, applied, may_end = [], [], asyncio.Event()

    @alone.consumer("search")
    async def index(changes: list[Change]) -> None:
        begun.append(changes)
        if len(begun) == 1:
            await may_end.wait()
        applied.extend(change["id"] for change in changes)

    async with working(alone, concurrency=4):
        try:
            await until(lambda: begun, "the first part has a page in progress")
            grow()
            await until(lambda: "new parts" in caplog.text or applied, "the worker has found the new parts")
            with pytest.raises(NotFoundError):
                await alone.documents.get(COLLECTION, "search@1")
        finally:
            may_end.set()
        await until(lambda: set(applied) == notes, "all parts are loaded")
    assert applied[: len(begun[0])] == [change["id"] for change in begun[0]]


async def test_a_consumer_from_the_oldest_change_takes_a_snapshot_if_parts_were_added_before_its_first_page(
    alone: Quorate, grow: Callable[[], None]
) -> None:
    # The feed has no changes of these documents, as after a move.
    notes = await put_notes(alone)
    await alone.feed.configure(["document"])
    seen: set[str] = set()
    alone.consumer("search", start="oldest")(lambda changes: seen.update(change["id"] for change in changes))
    assert await alone.consumers["search"].register() == 1
    grow()
    async with working(alone):
        await until(lambda: seen == notes, "all parts are loaded")


async def test_a_consumer_gets_each_deletion_from_before_and_after_a_move_to_more_shards(alone: Quorate) -> None:
    parts = len((await alone.feed.configure(["document"]))["parts"])
    notes = await put_notes(alone)
    seen: list[Change] = []
    alone.consumer("search", start="now")(lambda changes: seen.extend(list(changes)))
    await alone.consumers["search"].register()
    for number in range(20):
        await alone.documents.delete("notes", str(number))
    await alone.caller.write(dict, "PUT", "/admin/v1/growth", {"shards": 2 * parts})
    await asyncio.to_thread(wait_until, lambda: len(alone.sync.feed.get()["parts"]) > parts, "the cluster has grown")
    for number in range(20, 40):
        await alone.documents.delete("notes", str(number))
    async with working(alone):
        await until(lambda: len(seen) >= len(notes), "the old and the new parts are read")
    assert sorted((change["id"], change["change"]) for change in seen) == [(id, "erased") for id in sorted(notes)]


def test_another_worker_repeats_the_page_of_a_killed_one(app, lab, start_worker):
    app.sync.feed.configure(["document"])
    try:
        app.sync.documents.put(lab.queue, "before-the-start", {})
        first = start_worker("--lease=1s", module="consumers")
        app.sync.documents.put(lab.queue, "stuck", {})
        wait_until(lambda: f"{lab.queue}:stuck" in lab.notes("consumed"), "the first worker has the page")
        first.process.kill()
        first.process.wait()
        start_worker(module="consumers")
        wait_until(lambda: lab.notes("consumed").count(f"{lab.queue}:stuck") == 2, "the second worker has the page")
        assert f"{lab.queue}:before-the-start" not in lab.notes("consumed")
    finally:
        lab.open("gate")
        app.sync.feed.configure([])


def test_a_wrong_declaration_is_refused():
    app = Quorate()
    with pytest.raises(ValueError, match="no name of a consumer"):
        app.consumer("two words")(print)
    with pytest.raises(ValueError, match="start is"):
        app.consumer("search", start="yesterday")(print)
    app.consumer("search")(print)
    with pytest.raises(ValueError, match="another name"):
        app.consumer("search")(repr)

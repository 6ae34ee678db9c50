"""Documents, queues and schedules."""

import pytest

from conftest import wait_until
from quorate_client import InvalidRequestError, NotFoundError, VersionMismatchError


async def test_documents_are_changed_only_at_the_expected_version(app):
    documents = app.documents
    first = await documents.put("users", "ada", {"name": "Ada", "mail": "ada@example.org"}, if_version=0)
    with pytest.raises(VersionMismatchError):
        await documents.put("users", "ada", {}, if_version=0)
    assert await documents.patch("users", "ada", {"mail": None, "age": 36}) == {"name": "Ada", "age": 36}
    document, second = await documents.get_with_version("users", "ada")
    assert (document["age"], second > first) == (36, True)
    with pytest.raises(VersionMismatchError):
        await documents.delete("users", "ada", if_version=first)
    await documents.delete("users", "ada", if_version=second)
    with pytest.raises(NotFoundError):
        await documents.get("users", "ada")


def test_a_collection_lists_its_documents(app):
    documents = app.sync.documents
    for name in ("b", "a", "c?d%"):
        documents.put("letters", name, [name], ttl="1h")
    page = documents.list("letters", limit=2)
    assert [(item["id"], item["document"]) for item in page["data"]] == [("a", ["a"]), ("b", ["b"])]
    assert "expires_at" in page["data"][0]
    assert page["has_more"]
    assert [item["id"] for item in documents.list("letters", starting_after="b")["data"]] == ["c?d%"]
    assert documents.get("letters", "c?d%") == ["c?d%"]


def test_a_duration_from_the_api_can_be_sent_back(app):
    queues = app.sync.queues
    for days in (1, 2, 31, 365, 366):
        written = queues.configure("copper", retention=f"{days}d")["retention"]
        assert queues.configure("tin", retention=written)["retention"] == written


def test_a_queue_keeps_the_settings_that_are_not_changed(app):
    queues = app.sync.queues
    assert queues.configure("steel", concurrency=3)["concurrency"] == 3
    changed = queues.configure("steel", rate_per_second=2.5, lease="5m")
    assert (changed["concurrency"], changed["rate_per_second"], changed["lease"]) == (3, 2.5, "5m")
    assert queues.configure("steel", rate_per_second=2.5) == changed
    assert queues.configure("steel", concurrency=None, paused=True)["concurrency"] is None
    assert queues.get("steel")["paused"]


def test_a_schedule_can_be_triggered_paused_and_deleted(app):
    schedules = app.sync.schedules
    body = {"cron": "0 3 * * *", "timezone": "Europe/Berlin", "task": {"queue": "night", "payload": "daily"}}
    assert schedules.put("nightly", body)["next_run_at"]
    schedules.trigger("nightly")
    wait_until(lambda: tasks(app) == ["daily"], "the task is there")
    assert schedules.pause("nightly")["paused"]
    assert not schedules.resume("nightly")["paused"]
    assert "nightly" in [schedule["name"] for schedule in schedules.list(limit=100)["data"]]
    schedules.delete("nightly")
    with pytest.raises(NotFoundError):
        schedules.get("nightly")
    with pytest.raises(InvalidRequestError, match="cron"):
        schedules.put("never", {**body, "cron": "0 0 30 2 *"})


def tasks(app):
    return [task["payload"] for task in app.sync.tasks.list(queue="night")["data"]]

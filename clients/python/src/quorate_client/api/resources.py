"""Tasks, queues, schedules and documents. docs/reference/tasks.md describes their rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast
from urllib.parse import quote

import httpx
from typing_extensions import TypedDict, Unpack

from ..errors import VersionMismatchError
from ..transport.http import conditions
from ..types import DocumentInfo, Json, Page, QueueInfo, ScheduleInfo, TaskInfo, TaskStatus
from ..values.spans import Span, span_text
from .document_batches import put_in_batches
from .document_json import document_json
from .modes import M, Request, Resource


class Tasks(Resource[M]):
    @Request
    async def get(self, task_id: str) -> TaskInfo:
        return await self._caller.read(TaskInfo, f"/v1/tasks/{quote(task_id, safe='')}")

    @Request
    async def list(
        self,
        *,
        queue: str | None = None,
        status: TaskStatus | None = None,
        limit: int = 20,
        starting_after: str | None = None,
    ) -> Page[TaskInfo]:
        """Newest first."""
        params = {"queue": queue, "status": status, "limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[TaskInfo], "/v1/tasks", params)

    @Request
    async def cancel(self, task_id: str) -> TaskInfo:
        """The task starts no more. If it runs, its worker stops it when it extends the lease."""
        return await self._caller.write(TaskInfo, "POST", f"/v1/tasks/{quote(task_id, safe='')}/cancel")

    @Request
    async def retry(self, task_id: str) -> TaskInfo:
        """Runs a failed task again, with all its attempts."""
        return await self._caller.write(TaskInfo, "POST", f"/v1/tasks/{quote(task_id, safe='')}/retry")

    @Request
    async def delete(self, task_id: str) -> None:
        """Deletes a task that has ended, with its result."""
        await self._caller.write(object, "DELETE", f"/v1/tasks/{quote(task_id, safe='')}")


class QueueSettings(TypedDict, total=False):
    paused: bool
    concurrency: int | None
    """Tasks that run at a time, in the whole cluster."""
    concurrency_per_key: int | None
    """Tasks with the same `key` that run at a time."""
    rate_per_second: float | None
    """Tasks that start per second, in the whole cluster."""
    lease: Span | None
    retention: Span | None


_QUEUE_SETTINGS = {*QueueSettings.__annotations__, "retry"}


class Queues(Resource[M]):
    @Request
    async def get(self, queue: str) -> QueueInfo:
        return await self._caller.read(QueueInfo, f"/v1/queues/{quote(queue, safe='')}")

    @Request
    async def list(self, *, limit: int = 20, starting_after: str | None = None) -> Page[QueueInfo]:
        """Sorted by name."""
        params = {"limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[QueueInfo], "/v1/queues", params)

    @Request
    async def purge(self, queue: str) -> None:
        """Cancels all tasks that wait. The cluster goes on with that after this has returned."""
        await self._caller.write(object, "POST", f"/v1/queues/{quote(queue, safe='')}/purge")

    @Request
    async def retry_failed(self, queue: str) -> None:
        """Runs all failed tasks again. The cluster goes on with that after this has returned."""
        await self._caller.write(object, "POST", f"/v1/queues/{quote(queue, safe='')}/retry-failed")

    @Request
    async def configure(self, queue: str, **changes: Unpack[QueueSettings]) -> QueueInfo:
        """Changes some settings, and keeps the others. The answer has no counts."""
        wanted: dict[str, Any] = dict(changes)
        for name in ("lease", "retention"):
            if wanted.get(name) is not None:
                wanted[name] = span_text(wanted[name])
        while True:
            present = await self.get(queue)
            settings = {name: value for name, value in present.items() if name in _QUEUE_SETTINGS}
            if all(settings.get(name) == value for name, value in wanted.items()):
                return cast(QueueInfo, {"name": present["name"], **settings, "version": present["version"]})
            path, body = f"/v1/queues/{quote(queue, safe='')}", {**settings, **wanted}
            try:
                return await self._caller.write(QueueInfo, "PUT", path, body, if_version=present["version"])
            except VersionMismatchError:
                continue  # Somebody else changed the queue meanwhile.


class Schedules(Resource[M]):
    """A schedule creates one task at each of its times."""

    @Request
    async def put(self, name: str, schedule: Mapping[str, Any]) -> ScheduleInfo:
        """Creates or replaces a schedule: `{"cron": "0 3 * * *", "task": {"queue": …, "payload": …}}`."""
        return await self._caller.write(ScheduleInfo, "PUT", self._path(name), schedule)

    @Request
    async def get(self, name: str) -> ScheduleInfo:
        return await self._caller.read(ScheduleInfo, self._path(name))

    @Request
    async def list(self, *, limit: int = 20, starting_after: str | None = None) -> Page[ScheduleInfo]:
        params = {"limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[ScheduleInfo], "/v1/schedules", params)

    @Request
    async def delete(self, name: str) -> None:
        await self._caller.write(object, "DELETE", self._path(name))

    @Request
    async def pause(self, name: str) -> ScheduleInfo:
        return await self._caller.write(ScheduleInfo, "POST", f"{self._path(name)}/pause")

    @Request
    async def resume(self, name: str) -> ScheduleInfo:
        return await self._caller.write(ScheduleInfo, "POST", f"{self._path(name)}/resume")

    @Request
    async def trigger(self, name: str, *, idempotency_key: str | None = None) -> ScheduleInfo:
        """Creates a task now. `last_task_id` of the answer names it."""
        return await self._caller.write(ScheduleInfo, "POST", f"{self._path(name)}/trigger", key=idempotency_key)

    @staticmethod
    def _path(name: str) -> str:
        return f"/v1/schedules/{quote(name, safe='')}"


class Documents(Resource[M]):
    """JSON documents in collections. A `datetime` is stored as an RFC 3339 text, and a `Decimal` as a number.

    Each change gives a document a higher version. With `if_version`, a change happens only if the document has this
    version, or if there is none for 0. Otherwise it raises `VersionMismatchError`.
    """

    @Request
    async def get(self, collection: str, document_id: str) -> Json:
        return (await self.get_with_version(collection, document_id))[0]

    @Request
    async def get_with_version(self, collection: str, document_id: str) -> tuple[Json, int]:
        response = await self._caller.send("GET", self._path(collection, document_id))
        return response.json(), version(response)

    @Request
    async def put(
        self,
        collection: str,
        document_id: str,
        document: Json,
        *,
        ttl: Span | None = None,
        if_version: int | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Creates or replaces a document, and returns its version. After `ttl` it is deleted."""
        response = await self._caller.send(
            "PUT",
            self._path(collection, document_id),
            params=None if ttl is None else {"ttl": span_text(ttl)},
            content=document_json(document),
            headers=conditions(idempotency_key, if_version),
        )
        return version(response)

    @Request
    async def patch(
        self,
        collection: str,
        document_id: str,
        changes: Mapping[str, Json],
        *,
        if_version: int | None = None,
        idempotency_key: str | None = None,
    ) -> Json:
        """Changes some members, and returns the whole document. `None` removes a member (RFC 7396)."""
        headers = {"content-type": "application/merge-patch+json", **conditions(idempotency_key, if_version)}
        path = self._path(collection, document_id)
        return (await self._caller.send("PATCH", path, content=document_json(changes), headers=headers)).json()

    @Request
    async def json_patch(
        self,
        collection: str,
        document_id: str,
        operations: Sequence[Mapping[str, Json]],
        *,
        if_version: int | None = None,
        idempotency_key: str | None = None,
    ) -> Json:
        """Applies all operations (RFC 6902) or none, and returns the whole document.

        A failed `test` or a missing path raises `ConflictError`.
        """
        headers = {"content-type": "application/json-patch+json", **conditions(idempotency_key, if_version)}
        path = self._path(collection, document_id)
        return (await self._caller.send("PATCH", path, content=document_json(operations), headers=headers)).json()

    @Request
    async def put_many(self, collection: str, documents: Mapping[str, Json]) -> None:
        """Creates or replaces documents by their ids, in their order and in few requests.

        It stops at the first request that fails. The error's `stored_ids` lists the documents of the earlier requests.
        After an `InvalidRequestError` no others are stored, and `document_id` names the one that is too large or
        invalid. After any other error, some documents of the failed request may be stored.
        """
        await put_in_batches(self._caller, f"/v1/documents/{quote(collection, safe='')}", documents)

    @Request
    async def delete(
        self, collection: str, document_id: str, *, if_version: int | None = None, idempotency_key: str | None = None
    ) -> None:
        path = self._path(collection, document_id)
        await self._caller.write(object, "DELETE", path, key=idempotency_key, if_version=if_version)

    @Request
    async def list(self, collection: str, *, limit: int = 20, starting_after: str | None = None) -> Page[DocumentInfo]:
        """Sorted by id."""
        params = {"limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[DocumentInfo], f"/v1/documents/{quote(collection, safe='')}", params)

    @staticmethod
    def _path(collection: str, document_id: str) -> str:
        return f"/v1/documents/{quote(collection, safe='')}/{quote(document_id, safe='')}"


def version(response: httpx.Response) -> int:
    return int(response.headers["etag"].strip('"'))

"""Sends new tasks to the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import cast

from ..transport.batches import fitting
from ..transport.http import Caller, decode, encode, fresh_key
from ..transport.outcome import Write
from ..types import TaskInfo
from ..values.envelopes import ValueCodec, each, sealed_call

PREFIXES_MAX = 1000
"""Queues whose prefix for keys is remembered."""


async def enqueue(caller: Caller, task: bytes, key: str | None = None, *, queue: str = "") -> TaskInfo:
    """A generated key begins with the prefix that the cluster has named for `queue`. That saves a log entry."""
    prefixes = caller.key_prefixes
    if caller.codec is not None:
        task = await _sealed(caller.codec, task)
    headers = {"idempotency-key": key or prefixes.get(queue, "") + fresh_key()}
    answer = await caller.request("POST", "/v1/tasks", content=task, headers=headers, queue=queue)
    if queue and (queue in prefixes or len(prefixes) < PREFIXES_MAX):
        prefixes[queue] = answer.headers.get("idempotency-key-prefix", "")
    return cast(TaskInfo, answer.json())


async def enqueue_batch(
    caller: Caller, tasks: Sequence[bytes], key: str | None = None, *, queue: str = ""
) -> list[TaskInfo]:
    """If a task is invalid, none is enqueued.

    Without `key`, the tasks have different callers. An error then has no key, because none could repeat the request.
    """
    if len(tasks) == 1:
        return [await enqueue(caller, tasks[0], key, queue=queue)]
    if caller.codec is not None:
        tasks = await each(_sealed, caller.codec, tasks)
    content = b'{"tasks":[' + b",".join(tasks) + b"]}"
    headers = {"idempotency-key": key or fresh_key()}
    with Write(key):
        path = "/v1/tasks/batch"
        answer = await caller.request("POST", path, content=content, headers=headers, queue=queue, in_parts=True)
    return cast("list[TaskInfo]", answer.json()["tasks"])


async def enqueue_all(caller: Caller, tasks: Iterable[bytes], key: str | None) -> list[TaskInfo]:
    """Uses as few requests as possible. If a task is invalid, the ones before it may be enqueued."""
    left = list(tasks)
    enqueued: list[TaskInfo] = []
    key = key or fresh_key()
    with Write(key) as write:
        while left:
            count = fitting(left)
            # The same tasks are always split in the same way.
            enqueued += await enqueue_batch(caller, left[:count], f"{key}.{len(enqueued)}")
            write.took_effect()
            left = left[count:]
    return enqueued


async def _sealed(codec: ValueCodec | None, task: bytes) -> bytes:
    body = decode(task)
    return encode(body | {"payload": await sealed_call(codec, body["payload"])})

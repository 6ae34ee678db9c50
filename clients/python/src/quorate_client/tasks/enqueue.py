"""Sends new tasks to the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, cast

from ..transport.batches import fitting
from ..transport.http import Caller, decode, encode, fresh_key
from ..types import TaskInfo
from ..values.envelopes import ValueCodec, each, sealed_call
from ..values.models import RELEASED_ARGUMENTS
from .repeats import in_any_form
from .task import Signature, encode_all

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
    """If a task is invalid, none is enqueued."""
    if len(tasks) == 1:
        return [await enqueue(caller, tasks[0], key, queue=queue)]
    if caller.codec is not None:
        tasks = await each(_sealed, caller.codec, tasks)
    content = b'{"tasks":[' + b",".join(tasks) + b"]}"
    headers = {"idempotency-key": key or fresh_key()}
    answer = await caller.request("POST", "/v1/tasks/batch", content=content, headers=headers, queue=queue)
    return cast("list[TaskInfo]", answer.json()["tasks"])


async def enqueue_all(caller: Caller, tasks: Iterable[bytes], key: str | None) -> list[TaskInfo]:
    """Uses as few requests as possible. If a task is invalid, the ones before it may be enqueued."""
    left = list(tasks)
    enqueued: list[TaskInfo] = []
    while left:
        count = fitting(left)
        # The same tasks are always split in the same way.
        enqueued += await enqueue_batch(caller, left[:count], key and f"{key}.{len(enqueued)}")
        left = left[count:]
    return enqueued


async def enqueue_call(caller: Caller, call: Signature[Any], task: bytes) -> TaskInfo:
    """`task` is the encoded `call`."""
    key = call.options.get("idempotency_key")
    return await in_any_form(
        lambda body: enqueue(caller, body, key, queue=call.queue),
        task,
        lambda use: call.with_use(use).request(traced=False) if key else task,
        RELEASED_ARGUMENTS,
    )


async def enqueue_calls(
    caller: Caller, calls: Sequence[Signature[Any]], tasks: list[bytes], key: str | None
) -> list[TaskInfo]:
    """`tasks` are the encoded `calls`."""
    return await in_any_form(
        lambda bodies: enqueue_all(caller, bodies, key),
        tasks,
        lambda use: encode_all(call.with_use(use) for call in calls) if key else tasks,
        RELEASED_ARGUMENTS,
    )


async def _sealed(codec: ValueCodec | None, task: bytes) -> bytes:
    body = decode(task)
    return encode(body | {"payload": await sealed_call(codec, body["payload"])})

"""Sends new tasks to the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import cast

from ..errors import NodesUnreachableError, OutcomeUnknownError, QuorateError
from ..transport.batches import fitting
from ..transport.http import Caller, decode, encode, fresh_key
from ..transport.outcome import Write
from ..types import TaskInfo
from ..values.envelopes import ValueCodec, each, sealed_call
from . import hooked, unanswered

PREFIXES_MAX = 1000
"""Queues whose prefix for keys is remembered."""


def generated_key(caller: Caller, queue: str, count: int) -> str:
    """For a single task, it begins with the prefix that the cluster has named for `queue`. That saves a log entry."""
    return (caller.key_prefixes.get(queue, "") if count == 1 else "") + fresh_key()


async def enqueue(caller: Caller, task: bytes, key: str | None = None, *, queue: str = "") -> TaskInfo:
    if isinstance(key, str) and key.startswith(unanswered.PREFIX):
        return await _repeat_shared(caller, task, key, queue)
    prefixes = caller.key_prefixes
    if caller.codec is not None:
        task = await _sealed(caller.codec, task)
    headers = {"idempotency-key": key or generated_key(caller, queue, 1)}
    answer = await hooked.post(caller, "/v1/tasks", content=task, headers=headers, queue=queue)
    if queue and (queue in prefixes or len(prefixes) < PREFIXES_MAX):
        prefixes[queue] = answer.headers.get("idempotency-key-prefix", "")
    return cast(TaskInfo, answer.json())


async def enqueue_shared(
    caller: Caller, tasks: Sequence[bytes], queue: str, key: str
) -> Sequence[TaskInfo | QuorateError]:
    """Sends the tasks of different callers. After an unknown outcome, each gets an error with a key of its own."""
    if len(tasks) == 1:
        return [await enqueue(caller, tasks[0], key, queue=queue)]
    try:
        return await _post_batch(caller, tasks, key, queue)
    except (OutcomeUnknownError, NodesUnreachableError) as error:
        return [_with_key(error, task_key) for task_key in unanswered.requests.keep(key, tasks)]
    except QuorateError as error:
        # Nothing happened, and no single task can use the request's key.
        error.idempotency_key = None
        raise


async def enqueue_batch(caller: Caller, tasks: Sequence[bytes], key: str) -> list[TaskInfo]:
    """If a task is invalid, none is enqueued."""
    if len(tasks) == 1:
        return [await enqueue(caller, tasks[0], key)]
    if caller.codec is not None:
        tasks = await each(_sealed, caller.codec, tasks)
    return await _post_batch(caller, tasks, key, "")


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


async def _post_batch(caller: Caller, tasks: Sequence[bytes], key: str, queue: str) -> list[TaskInfo]:
    content = b'{"tasks":[' + b",".join(tasks) + b"]}"
    path, headers = "/v1/tasks/batch", {"idempotency-key": key}
    answer = await hooked.post(caller, path, content=content, headers=headers, queue=queue, in_parts=True)
    return cast("list[TaskInfo]", answer.json()["tasks"])


async def _repeat_shared(caller: Caller, task: bytes, key: str, queue: str) -> TaskInfo:
    place = unanswered.requests.find(key, task)
    with Write(key) as write:
        # The first request may have taken effect, so a refusal of this one ends no doubt.
        write.took_effect()
        return (await _post_batch(caller, place.tasks, place.key, queue))[place.number]


def _with_key(error: OutcomeUnknownError | NodesUnreachableError, key: str) -> QuorateError:
    """A copy of the error."""
    copy: QuorateError
    if isinstance(error, OutcomeUnknownError):
        copy = OutcomeUnknownError(error.status, error.problem, error.retry_after)
    else:
        copy = NodesUnreachableError(*error.args)
    copy.idempotency_key = key
    copy.__cause__ = error.__cause__
    return copy


async def _sealed(codec: ValueCodec | None, task: bytes) -> bytes:
    body = decode(task)
    return encode(body | {"payload": await sealed_call(codec, body["payload"])})

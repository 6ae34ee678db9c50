"""Sends the tasks of `delay()` in an event loop, also those that nobody awaits.

A task is sent in the background. If the loop closes or the program exits first, a blocking call sends it. That call
repeats an interrupted request under the same key, so no task is enqueued twice.
"""

from __future__ import annotations

import asyncio
import collections
import contextvars
import logging
import math
import os
import time
import weakref
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from ..errors import InvalidRequestError, NodesUnreachableError, OutcomeUnknownError, QuorateError, UnavailableError
from ..transport.batches import Batches, fitting
from ..transport.client import Client
from ..transport.http import run_blocking
from ..types import TaskInfo
from .enqueue import enqueue, enqueue_shared, generated_key

log = logging.getLogger("quorate")

EXIT_PAUSE = 0.01
"""Seconds between two checks while an exiting program waits for the event loop of another thread."""


class _Request(NamedTuple):
    key: str
    tasks: Sequence[bytes]


@dataclass(slots=True)
class Sending:
    """A task on its way to the cluster."""

    app: Client
    queue: str
    task: bytes
    unsent: _Unsent
    answer: asyncio.Future[TaskInfo] = field(init=False)
    request: _Request | None = None
    """The request that may have enqueued it."""
    late_id: str | None = None
    """Its id, if it was sent after the end of its event loop."""

    def awaited(self) -> asyncio.Future[TaskInfo]:
        """From now on the caller learns the outcome, and a cancellation of the caller may end the attempt."""
        self.unsent.pop(id(self.task), None)
        return self.answer


_Unsent = dict[int, Sending]
"""The tasks of an event loop that have no answer and that nobody awaits, by the `id` of their bytes."""

_loops: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Unsent] = weakref.WeakKeyDictionary()


class Sender:
    def __init__(self, app: Client) -> None:
        self._app = app
        self._batches = Batches[TaskInfo](self._send_shared)
        self._alone: set[asyncio.Future[TaskInfo]] = set()

    def send(self, loop: asyncio.AbstractEventLoop, queue: str, task: bytes, key: str | None) -> Sending:
        unsent = _unsent_of(loop)
        sending = unsent[id(task)] = Sending(self._app, queue, task, unsent)
        # A codec would hold up or fail a shared request.
        if key is None and self._app.caller.codec is None:
            sending.answer = self._batches.add_in(loop, queue, task)
            return sending
        sending.request = _Request(key or generated_key(self._app.caller, queue, 1), [task])
        sending.answer = loop.create_task(self._send_alone(unsent, queue, task, sending.request.key))
        self._alone.add(sending.answer)
        sending.answer.add_done_callback(self._alone.discard)
        return sending

    async def _send_alone(self, unsent: _Unsent, queue: str, task: bytes, key: str) -> TaskInfo:
        try:
            answer = await enqueue(self._app.caller, task, key, queue=queue)
        except Exception:
            _forget(unsent, [task])
            raise
        _forget(unsent, [task])
        return answer

    async def _send_shared(self, queue: str, tasks: list[bytes]) -> Sequence[TaskInfo | QuorateError]:
        unsent = _unsent_of(asyncio.get_running_loop())
        request = _Request(generated_key(self._app.caller, queue, len(tasks)), tasks)
        _assign(unsent, tasks, request)
        try:
            answers = await enqueue_shared(self._app.caller, tasks, queue, request.key)
        except QuorateError as error:
            if isinstance(error, InvalidRequestError) and len(tasks) > 1:
                # `Batches` sends them again, one by one.
                _assign(unsent, tasks, None)
            else:
                _forget(unsent, tasks)
            raise
        _forget(unsent, tasks)
        return answers


def _assign(unsent: _Unsent, tasks: Sequence[bytes], request: _Request | None) -> None:
    for key in unsent.keys() & map(id, tasks) if unsent else ():
        unsent[key].request = request


def _forget(unsent: _Unsent, tasks: Sequence[bytes]) -> None:
    for task in tasks if unsent else ():
        unsent.pop(id(task), None)


def _unsent_of(loop: asyncio.AbstractEventLoop) -> _Unsent:
    unsent = _loops.get(loop)
    if unsent is None:
        unsent = _loops[loop] = {}

        def never() -> None:
            """A loop has no hook for its end, but it drops its timers when it closes."""

        loop.call_later(math.inf, never, context=contextvars.Context())
        weakref.finalize(never, _send_rest, unsent, os.getpid())
    return unsent


def _send_rest(unsent: _Unsent, process: int) -> None:
    """Runs when the event loop closes, or else when the program exits."""
    if process != os.getpid():
        return  # These are the tasks of the parent.
    _wait_for_running_loop(unsent)
    queues: dict[tuple[int, str], list[Sending]] = collections.defaultdict(list)
    for sending in list(unsent.values()):
        queues[id(sending.app), sending.queue].append(sending)
    unsent.clear()
    for of_queue in queues.values():
        try:
            for together in _by_request(of_queue):
                _send_now(together)
        except (NodesUnreachableError, OutcomeUnknownError, UnavailableError):
            # Each further request would wait for the whole timeout, too.
            count = sum(sending.late_id is None for sending in of_queue)
            log.exception("%d tasks without `await` may not have reached the queue `%s`", count, of_queue[0].queue)


def _wait_for_running_loop(unsent: _Unsent) -> None:
    """At an exit, the loop may still run in a daemon thread. Then it sends its tasks itself."""
    began = time.monotonic()
    while (sending := next(iter(unsent.copy().values()), None)) and sending.answer.get_loop().is_running():
        if time.monotonic() - began > sending.app.caller.timeout:
            return
        time.sleep(EXIT_PAUSE)


def _by_request(of_queue: list[Sending]) -> Iterator[list[Sending]]:
    """Groups the tasks by their interrupted request, and the remaining ones into new requests."""
    groups: dict[int, list[Sending]] = collections.defaultdict(list)
    for sending in of_queue:
        groups[id(sending.request)].append(sending)
    left = groups.pop(id(None), [])
    yield from groups.values()
    tasks = [sending.task for sending in left]
    while count := fitting(tasks):
        yield left[:count]
        del left[:count], tasks[:count]


def _send_now(together: list[Sending]) -> None:
    first = together[0]
    caller = first.app.sync.caller
    new = _Request(generated_key(caller, first.queue, len(together)), [sending.task for sending in together])
    key, tasks = first.request or new
    try:
        sent = run_blocking(enqueue_shared(caller, tasks, first.queue, key))
    except (NodesUnreachableError, OutcomeUnknownError, UnavailableError):
        raise
    except Exception as error:
        if isinstance(error, InvalidRequestError) and len(tasks) > 1:
            for sending in together:
                sending.request = None
                _send_now([sending])
        else:
            log.exception("a task without `await` may not have reached the queue `%s`", first.queue)
        return
    answers = dict(zip(map(id, tasks), sent, strict=True))
    for sending in together:
        if isinstance(answer := answers[id(sending.task)], QuorateError):
            raise answer
        sending.late_id = answer["id"]

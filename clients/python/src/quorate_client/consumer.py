"""`Consumer`: gives the changes of the feed to a function, in workers.

```text
each worker: watches each part ──a change──▶ task with the part's `unique_key` ──▶ page, function, cursor, page, …
```

A part has at most one task, whose lease selects the reader. The task ends when it has caught up, so a consumer without
changes takes no place in a worker.

A resharding spreads each part over several. The old part's task stores their cursors, so none overtakes it.

A snapshot does not show deletions. So a consumer that has missed changes stops, or starts over if it has `on_reset`:

```text
a cursor becomes RESET ──▶ all cursors become RESET ──▶ the parts' tasks end ──▶ on_reset ──▶ all become "snapshot"
```
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import logging
import math
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Literal, Protocol, TypeVar

from .api.feed import WAIT, Change, CursorGoneError, Feed, FeedPage, Include, names
from .api.resources import Documents
from .consumer_cursors import COLLECTION, RESET, Cursor, count_parts, first_parts_of
from .errors import QuorateError, TaskError, VersionMismatchError
from .tasks.result import AsyncResult
from .tasks.task import Task
from .transport.client import Client
from .transport.http import Caller, run_blocking
from .values.keys import resource_name
from .values.spans import Span

log = logging.getLogger("quorate.worker")

Handler = TypeVar("Handler", bound=Callable[[list[Change]], Any])
Start = Literal["snapshot", "oldest", "now"]

Job = int | list[int] | None
"""The argument of a task: the number of a part, or else the `versions` of a reset."""

DECLARATIONS = "quorate.declarations"
"""Holds what workers remember about the declarations of tasks. Consumers do not get its changes."""

TURN_SECONDS = 5.0
"""A task starts no page after this time, so that a backlog lets other tasks run and the worker stop."""

IDLE_STORE_SECONDS = 60.0
"""Without changes for the consumer, its cursor is stored this often, so that it does not expire."""

WATCHING_MAX = 32
"""Requests of one consumer that wait for changes at a time. More parts take turns, with a shorter wait."""

PARTS_SECONDS = 5.0
"""Interval at which a worker looks for new parts, which a resharding or a restore can bring."""

RETRY_SECONDS = 1.0

WARNING_SECONDS = 10.0
"""A consumer that waits says so this often, not once for each part and retry."""

STOPPED = (
    "it may have missed deletions, and a snapshot does not show those. "
    "Give it an on_reset= function that deletes its copy of the data"
)


class ConsumerApp(Client, Protocol):
    """The part of `Quorate` that a consumer needs."""

    consumers: dict[str, Consumer]
    documents: Documents
    feed: Feed

    @property
    def task(self) -> Callable[..., Any]: ...


class Consumer:
    def __init__(
        self,
        app: ConsumerApp,
        name: str,
        function: Callable[[list[Change]], Any],
        *,
        types: Sequence[str],
        start: Start,
        include: Sequence[Include],
        limit: int,
        queue: str | None,
        timeout: Span | None,
        on_reset: Callable[[], Any] | None,
    ) -> None:
        if not name or resource_name(name) != name:
            raise ValueError(f"`{name}` is no name of a consumer; use up to 64 letters, digits, `_`, `.` and `-`")
        if start not in ("snapshot", "oldest", "now"):
            raise ValueError(f'start is "snapshot", "oldest" or "now", not {start!r}')
        if not 1 <= limit <= 1000:
            raise ValueError(f"limit is 1 to 1000 changes, not {limit}")
        if on_reset is not None and not callable(on_reset):
            raise TypeError(f"on_reset is a function without arguments, not {on_reset!r}")
        self.app: Any = app
        """The whole `Quorate` object."""
        self.name = name
        self.function = function
        self.types = names(types)
        self.start = start
        self.include = include
        self.limit = limit
        self.on_reset = on_reset
        self._warned_at = -math.inf
        self._is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))

        async def in_loop(job: Job) -> list[int] | None:
            return await self._work(app.caller, job)

        def in_thread(job: Job) -> list[int] | None:
            return run_blocking(self._work(app.sync.caller, job))

        declare = functools.partial(
            app.task,
            queue=queue or resource_name(f"consumer.{name}"),
            timeout=timeout,
            retries=20,
            backoff_min=0.2,
            backoff_max=30,
        )
        # Both tasks have one function, so the worker gives `on_reset` the memory and the event loop of `function`.
        work = in_loop if self._is_async else in_thread
        self.task: Task[[Job], Any, Any] = declare(name=f"consumer.{name}")(work)
        self._reset_task: Task[[Job], Any, Any] | None = None
        if on_reset is not None:
            self._reset_task = declare(name=f"consumer.{name}:reset")(work)
            self._reset_task.origin = None  # The name of the consumer is checked in its place.

    async def _has_missed_changes(self, caller: Caller, cursor: str) -> bool:
        """True if the feed has got other parts before the first page. The word `oldest` gets no 410 after that."""
        return cursor == "oldest" and await first_parts_of(caller, self.name) not in (None, await count_parts(caller))

    # In the task

    async def _work(self, caller: Caller, job: Job) -> list[int] | None:
        if not isinstance(job, int):
            return await self._advance_reset(caller, job)
        await self._catch_up(caller, job)
        return None

    async def _complete(self, outcome: object) -> None:
        """Takes the result of a call. A lambda or a decorator may return the coroutine of an `async def` function."""
        if self._is_async and inspect.isawaitable(outcome):
            await outcome
        elif inspect.iscoroutine(outcome):
            asyncio.run(outcome)

    async def _catch_up(self, caller: Caller, part: int) -> None:
        feed, cursor = Feed(caller), Cursor(caller, self, part)
        await cursor.load()
        ends = time.monotonic() + TURN_SECONDS
        while cursor.text != RESET:
            try:
                page = await feed.page(part, cursor.text, types=self.types, include=self.include, limit=self.limit)
            except CursorGoneError as error:
                if not await cursor.store(await self._pass_on(caller, part, error)):
                    return
                continue
            if await self._has_missed_changes(caller, cursor.text):
                log.warning("the consumer `%s` loads part %s, because the feed has other parts now", self.name, part)
                if not await cursor.store("snapshot"):
                    return
                continue
            if changes := _visible(page):
                await self._complete(self.function(changes))
            if not await cursor.store(page["cursor"]) or not page["has_more"] or time.monotonic() > ends:
                return

    async def _pass_on(self, caller: Caller, part: int, gone: CursorGoneError) -> str:
        """Stores the cursors of the other parts that continue this one. Returns the cursor for this one."""
        successors = gone.successors
        if not successors:
            if self.on_reset is None:
                raise RuntimeError(f"the consumer `{self.name}` has stopped in part {part}: {STOPPED}") from gone
            log.warning("the consumer `%s` starts over, because part %s cannot go on: %s", self.name, part, gone)
            return RESET
        for other, text in successors.items():
            if other != part:
                # This changes nothing if an earlier attempt has stored it.
                await Cursor(caller, self, other).store(text)
        return successors[part]

    async def _advance_reset(self, caller: Caller, versions: list[int] | None) -> list[int] | None:
        """Without `versions`, it stops all parts, and returns the versions of their cursors. With them, it starts over.

        Both happen in tasks with one `unique_key`, so no worker stops the parts while another one starts them.
        """
        cursors = [Cursor(caller, self, part) for part in range(await count_parts(caller))]
        for cursor in cursors:
            await cursor.find()
        if versions is None and any(cursor.text == RESET for cursor in cursors):
            for cursor in cursors:
                await cursor.overwrite(RESET)
            return [cursor.version for cursor in cursors]
        if self.on_reset is not None and versions == [cursor.version for cursor in cursors]:
            await self._complete(self.on_reset())
            for cursor in cursors:
                await cursor.store("snapshot")
        return None

    # In the worker

    async def register(self) -> int:
        """Stores the cursors of a new consumer, and returns the number of parts. It is 0 if the feed cannot be read."""
        try:
            parts = await count_parts(self.app.caller)
            with contextlib.suppress(VersionMismatchError):
                await self.app.documents.put(COLLECTION, self.name, {"first_parts": parts}, if_version=0)
            # `_add_parts` stores the cursors of later parts.
            for part in range(min(parts, await first_parts_of(self.app.caller, self.name) or parts)):
                await Cursor(self.app.caller, self, part).load()
        except QuorateError as error:
            self._warn(error)
            return 0
        return parts

    async def watch(self) -> None:
        """Sends a task for each part with changes, until it is cancelled."""
        watching: list[asyncio.Task[None]] = []
        places, adding = asyncio.Semaphore(WATCHING_MAX), asyncio.Lock()
        try:
            while True:
                if not await self._has_parts(len(watching)) and (parts := await self.register()):
                    await _cancel(watching)
                    watching = [asyncio.create_task(self._watch(part, parts, places, adding)) for part in range(parts)]
                if not watching:
                    await asyncio.sleep(RETRY_SECONDS)
                    continue
                ended, _ = await asyncio.wait(watching, timeout=PARTS_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                if ended:
                    ended.pop().result()
                    await _cancel(watching)
                    watching = []
                    await self._reset()
        finally:
            await _cancel(watching)

    async def _reset(self) -> None:
        """If this is interrupted, a cursor still has `RESET`, so a worker begins again."""
        try:
            if self._reset_task is None:
                raise ValueError(STOPPED)
            task = self._reset_task.with_options(unique_key=f"{self.name}:reset")
            if versions := await (await task.delay(None)).get():
                # A page that is in progress could store a deleted entity after `on_reset`.
                await self._wait_for_tasks(range(len(versions)))
                await (await task.delay(versions)).get()
        except (QuorateError, TimeoutError, ValueError) as error:
            self._warn(error)
            await asyncio.sleep(RETRY_SECONDS)

    async def _wait_for_tasks(self, parts: Iterable[int]) -> None:
        """Returns when the present tasks of these parts have ended."""
        for task in [await self._send(part) for part in parts]:
            with contextlib.suppress(TaskError):
                await task.get()

    async def _has_parts(self, expected: int) -> bool:
        """False only if the feed is known to have another number of parts."""
        try:
            return await count_parts(self.app.caller) == expected
        except QuorateError as error:
            self._warn(error)
            return True

    async def _watch(self, part: int, parts: int, places: asyncio.Semaphore, adding: asyncio.Lock) -> None:
        """Returns when the part waits for a reset."""
        wait = WAIT if parts <= WATCHING_MAX else 0.25
        cursor = Cursor(self.app.caller, self, part)
        while True:
            try:
                if not await cursor.find():
                    async with adding:
                        if not await cursor.find():
                            await self._add_parts(parts)
                elif cursor.text == RESET:
                    return
                elif await self._has_work(cursor, places, wait):
                    await (await self._send(part)).get()
            except (QuorateError, TimeoutError, ValueError) as error:
                self._warn(f"part {part}: {error}")
                await asyncio.sleep(RETRY_SECONDS)

    async def _send(self, part: int) -> AsyncResult[Any]:
        """Returns the part's task, which is a new one unless the part has one."""
        return await self.task.with_options(unique_key=f"{self.name}:{part}").delay(part)

    async def _add_parts(self, parts: int) -> None:
        """Stores the cursors of new parts, after the present tasks of the other parts have ended.

        Such a task may still be applying an old state of an entity that now belongs to a new part. That state must not
        arrive after the new part's changes. A part that gets no cursor from these tasks begins with a snapshot.
        """
        cursors = [Cursor(self.app.caller, self, part) for part in range(parts)]
        known = [cursor for cursor in cursors if await cursor.find()]
        if len(known) == parts:
            return
        added = parts - len(known)
        log.warning("the consumer `%s` has %s new parts, which wait for its present tasks", self.name, added)
        await self._wait_for_tasks(cursor.part for cursor in known)
        for cursor in known:
            # Its task has ended just before the resharding, or has failed. The caller tries again.
            if await cursor.find() and await self._has_successors(cursor):
                return
        for cursor in cursors:
            await cursor.load()

    async def _has_successors(self, cursor: Cursor) -> bool:
        try:
            await self.app.feed.page(cursor.part, cursor.text, types=self.types, limit=1)
        except CursorGoneError as error:
            return bool(error.successors)
        return False

    def _warn(self, reason: object) -> None:
        if time.monotonic() - self._warned_at >= WARNING_SECONDS:
            self._warned_at = time.monotonic()
            log.warning("the consumer `%s` waits: %s", self.name, reason)

    async def _has_work(self, cursor: Cursor, places: asyncio.Semaphore, wait: float) -> bool:
        """Waits for a change after the stored cursor. False if the caller must read the cursor again."""
        ahead, stored_at = cursor.text, -math.inf if cursor.text in ("snapshot", "oldest") else time.monotonic()
        while True:
            try:
                async with places:
                    page = await self.app.feed.page(cursor.part, ahead, types=self.types, wait=wait)
            except CursorGoneError:
                return True
            if _visible(page) or await self._has_missed_changes(self.app.caller, ahead):
                return True
            ahead = page["cursor"]
            if time.monotonic() - stored_at > IDLE_STORE_SECONDS:
                await cursor.store(ahead)
                return False


def served_by(app: ConsumerApp, queues: Sequence[str]) -> list[Consumer]:
    """The consumers whose tasks are in these queues."""
    return [consumer for consumer in app.consumers.values() if consumer.task.queue in queues]


def _visible(page: FeedPage) -> list[Change]:
    own = f"{COLLECTION}:", f"{DECLARATIONS}:"
    return [change for change in page["data"] if not (change["type"] == "document" and change["id"].startswith(own))]


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)

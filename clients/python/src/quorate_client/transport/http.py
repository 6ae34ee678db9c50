"""Sends requests to the nodes.

One implementation serves both kinds of programs. `AsyncIO` suspends, and `BlockingIO` blocks. Coroutines over the
second never suspend, so `run_blocking` can run them without an event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import os
import re
import ssl
import threading
import time
import urllib.parse
from collections.abc import AsyncGenerator, Coroutine, Mapping
from decimal import Decimal
from typing import Any, NamedTuple, Protocol, TypeVar, cast

import httpx

from ..current.running import refuse_in_workflow
from ..errors import ApiError, NodesUnreachableError
from ..values.envelopes import ValueCodec
from ..values.keys import header_key
from .direct import Connections, Exchange, origin_of
from .long_poll import LongPoll
from .outcome import Write
from .overload import OVERLOAD_SECONDS, RetryBudget, overload_seconds
from .retries import Nodes, Retries
from .wire import Answer, as_response, request_bytes

T = TypeVar("T")

ATTEMPT_TIMEOUT = 5.0
"""Time that one node has to answer. Nodes give up a write after 2.5 s."""

CONNECT_TIMEOUT = 2.0

CONNECTIONS_MAX = 20
"""Requests that an event loop sends at a time. With more connections, httpx needs more time for each request."""

WAITING_MAX = 200
"""The same for requests that wait on purpose."""

FORWARDED = "x-forwarded-to-owner"
"""The header of an answer from a node that does not own the queue."""

_PLAIN_PATH = re.compile(r"[A-Za-z0-9/_.-]*")

_encoder = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def encode(value: object) -> bytes:
    """JSON without spaces. `NaN` and infinity are no JSON."""
    # These are the most common results, and the encoder takes long to set itself up.
    if value is None:
        return b"null"
    if type(value) is int:
        return b"%d" % value
    return _encoder.encode(value).encode()


def decode(content: bytes) -> Any:
    """Reads JSON that may have values of other programs."""
    try:
        return json.loads(content)
    except ValueError:
        # `int` refuses more than 4,300 digits. One such value must not make a whole batch or page unreadable.
        return json.loads(content, parse_int=lambda digits: int(Decimal(digits)))


def fresh_key() -> str:
    """An idempotency key for one write and its retries."""
    return os.urandom(16).hex()


def prefer(wait: float) -> dict[str, str]:
    """Asks a node to wait for a final state, up to this many seconds."""
    return {"prefer": f"wait={math.ceil(wait)}"} if wait else {}


def conditions(key: str | None = None, if_version: int | None = None) -> dict[str, str]:
    """The headers of a write that happens once, and only if the resource has this version."""
    headers = {"idempotency-key": key or fresh_key()}
    if if_version is not None:
        headers["if-match"] = f'"{if_version}"'
    return headers


class IO(Protocol):
    """The part of a client that suspends or blocks."""

    async def send(self, request: httpx.Request, *, waits: bool) -> httpx.Response: ...

    async def sleep(self, seconds: float) -> None: ...

    async def close(self) -> None: ...


class Pool(NamedTuple):
    client: httpx.AsyncClient
    places: asyncio.Semaphore


class _LoopState:
    """The limits and the httpx clients of one event loop.

    Requests that wait for a task have their own of both, so they cannot hold up others.
    """

    def __init__(self) -> None:
        self.places = {False: asyncio.Semaphore(CONNECTIONS_MAX), True: asyncio.Semaphore(WAITING_MAX)}
        self.pools: dict[bool, Pool] = {}
        self.closer: AsyncGenerator[None, None] | None = None

    async def pool(self, waits: bool, verify: ssl.SSLContext | bool) -> Pool:
        if self.closer is None:
            self.closer = self._close_at_end()
            await anext(self.closer)
        if waits not in self.pools:
            limits = httpx.Limits(max_connections=None, max_keepalive_connections=CONNECTIONS_MAX)
            self.pools[waits] = Pool(httpx.AsyncClient(verify=verify, limits=limits), self.places[waits])
        return self.pools[waits]

    async def _close_at_end(self) -> AsyncGenerator[None, None]:
        """`asyncio.run` closes unfinished generators before its loop. No other callback runs at that point."""
        try:
            yield
        finally:
            while self.pools:
                await self.pools.popitem()[1].client.aclose()


class AsyncIO:
    """For programs with an event loop. Connections of httpx belong to the loop that opened them, and end with it.

    `verify` is that of httpx. It is false if all nodes have `http://` addresses. Then the client does not load the
    certificates of authorities, which takes a tenth of a second.
    """

    def __init__(self, *, verify: ssl.SSLContext | bool) -> None:
        self._verify = verify
        self._loops: dict[asyncio.AbstractEventLoop, _LoopState] = {}
        self._connections = Connections(verify)

    async def send(self, request: httpx.Request, *, waits: bool) -> httpx.Response:
        pool = await self._state().pool(waits, self._verify)
        async with pool.places:
            return await pool.client.send(request)

    async def send_direct(self, exchange: Exchange, *, waits: bool) -> Answer:
        async with self._state().places[waits]:
            return await self._connections.send_async(exchange)

    def is_full(self, *, waits: bool) -> bool:
        """True if a further request would wait for a connection."""
        return self._state().places[waits].locked()

    def _state(self) -> _LoopState:
        loop = asyncio.get_running_loop()
        if loop not in self._loops:
            for other in list(self._loops):
                if other.is_closed():
                    self._loops.pop(other, None)
            self._loops[loop] = _LoopState()
        return self._loops[loop]

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        self._connections.close()
        state = self._loops.pop(asyncio.get_running_loop(), None)
        if state is not None and state.closer is not None:
            await state.closer.aclose()


class BlockingIO:
    """For programs without an event loop. Usable from several threads, and after a fork."""

    def __init__(self, *, verify: ssl.SSLContext | bool) -> None:
        self._verify = verify
        self._lock = threading.Lock()
        self._client: httpx.Client | None = None
        self._process = 0
        self._connections = Connections(verify)

    async def send(self, request: httpx.Request, *, waits: bool) -> httpx.Response:
        return self._open().send(request)

    async def send_direct(self, exchange: Exchange, *, waits: bool) -> Answer:
        return self._connections.send(exchange)

    def _open(self) -> httpx.Client:
        with self._lock:
            if self._client is None or self._process != os.getpid():
                # Threads that wait for tasks must not hold up others, so the number of connections has no limit.
                limits = httpx.Limits(max_connections=None, max_keepalive_connections=20)
                self._client, self._process = httpx.Client(limits=limits, verify=self._verify), os.getpid()
            return self._client

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 - it blocks on purpose

    async def close(self) -> None:
        self._connections.close()
        with self._lock:
            client, self._client = self._client, None
        if client is not None:
            client.close()


class Caller:
    """Sends a request until a node has answered it, or its time is over."""

    def __init__(self, nodes: Nodes, io: IO, *, token: str | None, timeout: float) -> None:
        self.nodes = nodes
        self.io = io
        self.timeout = timeout
        self.codec: ValueCodec | None = None
        """That of the app, in the form that fits `io`."""
        self.key_prefixes: dict[str, str] = {}
        """For each queue, the beginning of idempotency keys that the cluster prefers."""
        self._headers = {"authorization": f"Bearer {token}"} if token else {}
        self._budget = RetryBudget(time.monotonic())

    async def read(
        self,
        answer: type[T],
        path: str,
        params: Mapping[str, Any] | None = None,
        *,
        wait: float = 0.0,
        timeout: float | None = None,
    ) -> T:
        """GET. `wait` is the time in seconds that the node may wait for a final state."""
        params = {name: value for name, value in (params or {}).items() if value is not None}
        response = await self.request("GET", path, params=params, headers=prefer(wait), wait=wait, timeout=timeout)
        return cast(T, decode(response.content))

    async def write(
        self,
        answer: type[T],
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        key: str | None = None,
        if_version: int | None = None,
        wait: float = 0.0,
    ) -> T:
        """Any other method. Leaves out members of the body that are `None`."""
        body = {name: value for name, value in (body or {}).items() if value is not None}
        headers = {**conditions(key, if_version), **prefer(wait)}
        response = await self.request(method, path, content=encode(body), headers=headers, wait=wait)
        return cast(T, response.json())

    async def send(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        content: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0.0,
        timeout: float | None = None,
    ) -> httpx.Response:
        """Like `request`, with the whole response."""
        return as_response(
            await self.request(
                method, path, params=params, content=content, headers=headers, wait=wait, timeout=timeout
            )
        )

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, Any] | None = None,
        content: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0.0,
        timeout: float | None = None,
        queue: str = "",
        holds_lease: bool = False,
        poll: LongPoll | None = None,
        in_parts: bool = False,
    ) -> Answer | httpx.Response:
        """`timeout` limits all attempts together. `wait` is time that the node waits on purpose; it comes on top.

        A request about a `queue` prefers the node that owns it. A worker's request that `holds_lease` outlasts an
        overload, and does not wait for the retries of other requests. With `poll`, the caller can end the wait. A write
        `in_parts` may be partly done when it is refused.
        """
        refuse_in_workflow()
        headers = {**self._headers, **(headers or {})}
        if content is not None:
            headers.setdefault("content-type", "application/json")
        write = Write(headers.get("idempotency-key"), in_parts=in_parts)
        if "idempotency-key" in headers:
            headers["idempotency-key"] = header_key(headers["idempotency-key"])
        target = _target(path, params)
        attempt = ATTEMPT_TIMEOUT if timeout is None else min(ATTEMPT_TIMEOUT, max(timeout, 1.0))
        began = time.monotonic()
        deadline = began + (self.timeout if timeout is None else timeout) + wait
        retries = None
        with write:
            while True:
                node = self.nodes.of(queue)
                error: ApiError | NodesUnreachableError
                is_queued = isinstance(self.io, AsyncIO) and self.io.is_full(waits=wait > 0)
                queued_at = time.monotonic() if is_queued else None
                try:
                    response = await self._attempt(node, method, target, headers, content, attempt, wait, poll)
                    if 200 <= response.status_code < 300:
                        if queue and FORWARDED in response.headers:
                            self.nodes.forwarded(queue, node, time.monotonic())
                        self._budget.succeeded()
                        return response
                    error = ApiError.of(as_response(response))
                    was_sent = True
                except httpx.ProxyError as failure:
                    error = NodesUnreachableError(f"the proxy refuses to connect to {node}: {failure}")
                    was_sent = False
                except (httpx.TimeoutException, httpx.NetworkError, httpx.RemoteProtocolError) as failure:
                    error = NodesUnreachableError(f"{node} did not answer: {str(failure) or type(failure).__name__}")
                    was_sent = not isinstance(failure, httpx.ConnectError | httpx.ConnectTimeout)
                if was_sent and method != "GET":
                    write.failed(error)
                if retries is None:
                    seconds = OVERLOAD_SECONDS if holds_lease else overload_seconds(has_timeout=timeout is not None)
                    retries = Retries(deadline=deadline, nodes=len(self.nodes.urls), overload_deadline=began + seconds)
                if retries.is_final(error, node) or (poll and poll.is_ended):
                    raise error
                is_refused = isinstance(error, ApiError) and error.status == 429
                if is_refused:
                    self.nodes.pass_over(node)
                else:
                    self.nodes.leave(node, time.monotonic())
                if is_refused and queued_at is not None and timeout is None:
                    # The last calls of a large batch wait long for a connection. One refusal must not be their end.
                    retries.deadline += time.monotonic() - queued_at
                await self._pause(retries, error, needs_budget=is_refused and not holds_lease)

    async def _pause(self, retries: Retries, error: ApiError | NodesUnreachableError, *, needs_budget: bool) -> None:
        """Waits until the next attempt may be sent. Raises `error` if there is no time left for one."""
        while True:
            pause = retries.pause(error, time.monotonic())
            if pause is None:
                raise error
            if pause:
                await self.io.sleep(pause)
            if not needs_budget or self._budget.take(time.monotonic()):
                return

    async def _attempt(
        self,
        node: str,
        method: str,
        target: str,
        headers: Mapping[str, str],
        content: bytes | None,
        timeout: float,
        wait: float,
        poll: LongPoll | None,
    ) -> Answer | httpx.Response:
        connect = min(CONNECT_TIMEOUT, timeout)
        if isinstance(self.io, (AsyncIO, BlockingIO)) and (origin := origin_of(node)):
            sent = request_bytes(method, origin.prefix + target, origin.authority, headers, content)
            return await self.io.send_direct(Exchange(origin, sent, connect, timeout + wait, poll), waits=wait > 0)
        times = httpx.Timeout(timeout + wait, connect=connect, pool=None).as_dict()
        request = httpx.Request(method, node + target, content=content, headers=headers, extensions={"timeout": times})
        with poll.in_progress() if poll else contextlib.nullcontext():
            return await self.io.send(request, waits=wait > 0)


def _target(path: str, params: Mapping[str, Any] | None) -> str:
    """The path and the query of a request."""
    target = path if _PLAIN_PATH.fullmatch(path) else urllib.parse.quote(path, safe="/%?&=:@+,;")
    if "/." in target:
        # An id that consists of dots is no step in the path.
        target = "/".join(part.replace(".", "%2E") if part in (".", "..") else part for part in target.split("/"))
    return f"{target}?{httpx.QueryParams(params)}" if params else target


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine over `BlockingIO` to its end."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    coroutine.close()
    raise RuntimeError("the coroutine suspended; it does not use BlockingIO")

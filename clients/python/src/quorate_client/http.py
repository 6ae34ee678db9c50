"""Sends requests to the nodes.

One implementation serves both kinds of programs. `AsyncIO` suspends, and `BlockingIO` blocks. Coroutines over the
second never suspend, so `blocking` can run them without an event loop.
"""

from __future__ import annotations

import asyncio
import json
import math
import os
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, NamedTuple, ParamSpec, Protocol, TypeVar, cast
from weakref import WeakKeyDictionary

import httpx

from .errors import ApiError, NodesUnreachableError
from .retries import RETRIED, Nodes, Retries

T = TypeVar("T")
P = ParamSpec("P")

ATTEMPT_TIMEOUT = 5.0
"""Time that one node has to answer. Nodes give up a write after 2.5 s."""

CONNECT_TIMEOUT = 2.0

CONNECTIONS_MAX = 20
"""Requests that an event loop sends at a time. With more connections, httpx needs more time for each request."""

WAITING_MAX = 100
"""The same for requests that wait on purpose."""


_encoder = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def encode(value: object) -> bytes:
    """JSON without spaces. `NaN` and infinity are no JSON."""
    return _encoder.encode(value).encode()


def fresh_key() -> str:
    """An idempotency key for one write and its retries."""
    return uuid.uuid4().hex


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


class AsyncIO:
    """For programs with an event loop. Connections belong to the loop that opened them.

    `verify` is that of httpx. It is false if all nodes have `http://` addresses. Then the client does not load the
    certificates of authorities, which takes a tenth of a second.
    """

    def __init__(self, *, verify: ssl.SSLContext | bool) -> None:
        self._verify = verify
        self._pools: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[bool, Pool]] = WeakKeyDictionary()

    async def send(self, request: httpx.Request, *, waits: bool) -> httpx.Response:
        # Requests that wait for a task have connections of their own. They cannot hold up others.
        pools = self._pools.setdefault(asyncio.get_running_loop(), {})
        if waits not in pools:
            pools[waits] = Pool(
                httpx.AsyncClient(verify=self._verify), asyncio.Semaphore(WAITING_MAX if waits else CONNECTIONS_MAX)
            )
        async with pools[waits].places:
            return await pools[waits].client.send(request)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        for pool in self._pools.pop(asyncio.get_running_loop(), {}).values():
            await pool.client.aclose()


class BlockingIO:
    """For programs without an event loop. Usable from several threads, and after a fork."""

    def __init__(self, *, verify: ssl.SSLContext | bool) -> None:
        self._verify = verify
        self._lock = threading.Lock()
        self._client: httpx.Client | None = None
        self._process = 0

    async def send(self, request: httpx.Request, *, waits: bool) -> httpx.Response:
        return self._open().send(request)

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
        self._headers = {"authorization": f"Bearer {token}"} if token else {}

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
        response = await self.send("GET", path, params=params, headers=prefer(wait), wait=wait, timeout=timeout)
        return cast(T, response.json())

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
        response = await self.send(method, path, content=encode(body), headers=headers, wait=wait)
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
        """`timeout` limits all attempts together. `wait` is time that the node waits on purpose; it comes on top."""
        headers = {**self._headers, **(headers or {})}
        if content is not None:
            headers.setdefault("content-type", "application/json")
        attempt = ATTEMPT_TIMEOUT if timeout is None else min(ATTEMPT_TIMEOUT, max(timeout, 1.0))
        times = httpx.Timeout(attempt + wait, connect=min(CONNECT_TIMEOUT, attempt), pool=None).as_dict()
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout) + wait
        retries = Retries(deadline=deadline, nodes=len(self.nodes.urls))
        while True:
            node = self.nodes.current
            request = httpx.Request(
                method,
                node + path,
                params=params or None,
                content=content,
                headers=headers,
                extensions={"timeout": times},
            )
            error: ApiError | NodesUnreachableError
            try:
                response = await self.io.send(request, waits=wait > 0)
                if response.is_success:
                    return response
                error = ApiError.of(response)
                if response.status_code not in RETRIED:
                    raise error
            except (httpx.TimeoutException, httpx.NetworkError, httpx.RemoteProtocolError) as failure:
                error = NodesUnreachableError(f"{node} did not answer: {str(failure) or type(failure).__name__}")
            self.nodes.leave(node)
            pause = retries.pause(error, time.monotonic())
            if pause is None:
                raise error
            if pause:
                await self.io.sleep(pause)


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine over `BlockingIO` to its end."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    coroutine.close()
    raise RuntimeError("the coroutine suspended; it does not use BlockingIO")


def blocking(method: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, T]:
    """The blocking form of a method over `BlockingIO`."""

    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        return run_blocking(method(*args, **kwargs))

    call.__doc__ = method.__doc__
    return call

"""Sends requests over plain sockets, which takes a fraction of the processor time that httpx needs.

This serves all addresses without a proxy. The sockets belong to no event loop, so a program that starts a loop for each
call still uses one connection. They never block, because each change of that mode is a system call.

httpx needs about four times as much processor time for a request, and aiohttp about one and a half times.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import functools
import os
import select
import socket
import ssl
import time
import urllib.parse
import urllib.request
import weakref
from collections.abc import Generator, Iterator
from typing import NamedTuple, TypeVar, cast

import httpx

from .dialing import Address, Dialer
from .long_poll import LongPoll
from .tls import Tls
from .wire import Answer, Reading, read_response

T = TypeVar("T")

IDLE_MAX = 128
"""Unused connections that stay open, for each node."""

IDLE_SECONDS = 20.0
"""A connection that was unused for longer is closed. Load balancers close it after 60 s, and nodes later."""

_RECEIVE_BYTES = 64 * 1024
_PORTS = {"http": 80, "https": 443}

_UNAVAILABLE = frozenset({502, 503, 504})
"""After such a status, the next request goes to another address of the name."""


class Origin(NamedTuple):
    host: str
    port: int
    authority: str
    prefix: str
    """The path of the API behind a reverse proxy."""
    has_tls: bool = False


class _Connection(NamedTuple):
    socket: socket.socket
    address: Address | None
    """`None` if the name has no other address."""
    tls: Tls | None

    def conversation(self, request: bytes) -> tuple[bytes, Reading]:
        """The bytes to send, and the reader of the received ones."""
        if self.tls is None:
            return request, read_response()
        return self.tls.encrypt(request), self.tls.decrypt_for(read_response())


_Idle = dict[Origin, collections.deque[tuple[_Connection, float]]]
"""The unused connections to each node, with the time of their last use."""


class Exchange(NamedTuple):
    origin: Origin
    request: bytes
    connect_timeout: float
    timeout: float
    poll: LongPoll | None = None


@functools.lru_cache(maxsize=256)
def origin_of(node: str) -> Origin | None:
    """`None` if the address needs httpx: for a proxy or a password."""
    url = urllib.parse.urlsplit(node)
    if os.name != "posix" or url.scheme not in _PORTS or not url.hostname or "@" in node or not node.isascii():
        return None
    if {url.scheme, "all"} & urllib.request.getproxies().keys() and not urllib.request.proxy_bypass(url.netloc):
        return None
    return Origin(url.hostname, url.port or _PORTS[url.scheme], url.netloc, url.path, url.scheme == "https")


class Connections:
    """Open connections to nodes. Usable from several threads and event loops, and after a fork.

    `verify` is that of httpx.
    """

    def __init__(self, verify: ssl.SSLContext | bool = True) -> None:
        self._verify = verify
        self._context: ssl.SSLContext | None = None
        self._idle: _Idle = collections.defaultdict(collections.deque)
        self._dialer = Dialer()
        self._process = os.getpid()
        # In a reference cycle, a socket can be finalized before `__del__` of its owner, and then warns that it is open.
        weakref.finalize(self, _close_all, self._idle)

    def __del__(self) -> None:
        # `weakref.finalize` does nothing after its exit handler has run, and a later exit handler may still send.
        self.close()

    def close(self) -> None:
        _close_all(self._idle)

    def send(self, exchange: Exchange) -> Answer:
        """Blocks. Raises the exceptions of httpx."""
        origin, connection = exchange.origin, self._take(exchange.origin)
        try:
            if connection is None:
                with _connecting():
                    tls, timeout = self._tls_for(origin), exchange.connect_timeout
                    connection = _Connection(*self._dialer.connect(origin.host, origin.port, timeout), tls)
                    while tls and (flight := tls.next_flight()) is not None:
                        _converse(connection.socket, flight, tls.read_flight(), timeout)
            answer = _converse(connection.socket, *connection.conversation(exchange.request), exchange.timeout)
            finished, connection = connection, None
            return self._finish(origin, finished, *answer)
        except OSError as error:
            raise httpx.NetworkError(str(error)) from error
        finally:
            if connection is not None:
                self._abandon(connection)

    async def send_async(self, exchange: Exchange) -> Answer:
        """Raises the exceptions of httpx."""
        origin, connection = exchange.origin, self._take(exchange.origin)
        try:
            if connection is None:
                with _connecting():
                    tls, timeout = self._tls_for(origin), exchange.connect_timeout
                    connection = _Connection(*await self._dialer.connect_async(origin.host, origin.port, timeout), tls)
                    while tls and (flight := tls.next_flight()) is not None:
                        await _converse_async(connection.socket, flight, tls.read_flight(), timeout)
            request, reading = connection.conversation(exchange.request)
            poll = exchange.poll
            with poll.in_progress(connection.socket) if poll else contextlib.nullcontext():
                answer, stays_open = await _converse_async(connection.socket, request, reading, exchange.timeout)
            finished, connection = connection, None
            return self._finish(origin, finished, answer, stays_open and not (poll and poll.is_ended))
        except asyncio.CancelledError:
            # The address has not failed.
            connection = connection._replace(address=None) if connection else None
            raise
        except (OSError, asyncio.TimeoutError) as error:
            raise httpx.NetworkError(str(error) or "timed out") from error
        finally:
            if connection is not None:
                self._abandon(connection)

    def _abandon(self, connection: _Connection) -> None:
        """Closes a connection that has got no useful answer. The next request prefers another address."""
        self._dialer.failed(connection.address)
        connection.socket.close()

    def _tls_for(self, origin: Origin) -> Tls | None:
        if not origin.has_tls:
            return None
        if self._context is None:
            verify = self._verify
            self._context = verify if isinstance(verify, ssl.SSLContext) else httpx.create_ssl_context(verify=verify)
        # Another user of the context may have offered HTTP/2.
        self._context.set_alpn_protocols(["http/1.1"])
        return Tls(self._context, origin.host)

    def _take(self, origin: Origin) -> _Connection | None:
        if self._process != os.getpid():
            # These are the parent's connections.
            self.close()
            self._process = os.getpid()
        while True:
            try:
                connection, since = self._idle[origin].pop()
            except IndexError:
                return None
            is_stale = time.monotonic() - since >= IDLE_SECONDS
            has_failed = self._dialer.has_failed_since(connection.address, since)
            if not is_stale and not has_failed and _is_open(connection.socket):
                return connection
            connection.socket.close()

    def _finish(self, origin: Origin, connection: _Connection, response: Answer, stays_open: bool) -> Answer:
        idle = self._idle[origin]
        if connection.address is not None and response.status_code in _UNAVAILABLE:
            self._abandon(connection)
        elif stays_open and len(idle) < IDLE_MAX:
            idle.append((connection, time.monotonic()))
        else:
            connection.socket.close()
        return response


def _close_all(idle: _Idle) -> None:
    for of_node in list(idle.values()):
        with contextlib.suppress(IndexError):
            while True:
                of_node.pop()[0].socket.close()


def _is_open(connection: socket.socket) -> bool:
    """An unused connection has nothing to read, unless the node has closed it."""
    try:
        connection.recv(1)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


@contextlib.contextmanager
def _connecting() -> Iterator[None]:
    """As in httpx, `ConnectError` tells that no byte of the request was sent."""
    try:
        yield
    except (OSError, asyncio.TimeoutError) as error:
        raise httpx.ConnectError(str(error) or "timed out") from error


def _send_some(connection: socket.socket, unsent: bytes) -> bytes:
    """Sends what the connection takes at once, and returns the rest."""
    try:
        return unsent[connection.send(unsent) :]
    except BlockingIOError:
        return unsent
    except (BrokenPipeError, ConnectionResetError):
        # A node that refuses a large body answers and closes before it has read all of it.
        return b""


def _wait(connection: socket.socket, timeout: float, *, to_write: bool) -> None:
    """Blocks until the connection is ready."""
    # eventlet removes `poll`.
    if hasattr(select, "poll"):
        waiting = select.poll()
        waiting.register(connection, select.POLLOUT if to_write else select.POLLIN)
        is_ready = bool(waiting.poll(timeout * 1000))
    else:
        is_ready = any(select.select([] if to_write else [connection], [connection] if to_write else [], [], timeout))
    if not is_ready:
        raise TimeoutError("timed out")


def _converse(connection: socket.socket, unsent: bytes, reading: Generator[None, bytes, T], timeout: float) -> T:
    while unsent := _send_some(connection, unsent):
        _wait(connection, timeout, to_write=True)
    next(reading)
    while True:
        _wait(connection, timeout, to_write=False)
        try:
            reading.send(connection.recv(_RECEIVE_BYTES))
        except StopIteration as end:
            return cast(T, end.value)
        except BlockingIOError:
            continue


async def _converse_async(
    connection: socket.socket, request: bytes, reading: Generator[None, bytes, T], timeout: float
) -> T:
    """One future and one timer serve the whole answer. `sock_recv` and `asyncio.timeout` take much longer."""
    loop, descriptor = asyncio.get_running_loop(), connection.fileno()
    deadline = loop.time() + timeout
    if unsent := _send_some(connection, request):
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            await asyncio.wait_for(loop.sock_sendall(connection, unsent), timeout)
    answered: asyncio.Future[T] = loop.create_future()

    def receive(*, is_late: bool = False) -> None:
        if answered.done():
            return
        try:
            reading.send(connection.recv(_RECEIVE_BYTES))
        except StopIteration as end:
            return answered.set_result(end.value)
        except BlockingIOError:
            pass
        except Exception as error:
            return answered.set_exception(error)
        if is_late:
            answered.set_exception(TimeoutError("timed out"))

    next(reading)
    timer = loop.call_at(deadline, functools.partial(receive, is_late=True))
    loop.add_reader(descriptor, receive)
    try:
        return await answered
    finally:
        timer.cancel()
        loop.remove_reader(descriptor)

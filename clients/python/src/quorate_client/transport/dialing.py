"""Opens the sockets of `direct`. A name may have several addresses, such as one for each node."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Iterator, Sequence
from typing import Any

FAILURES_MAX = 1000
"""Addresses whose last failure is remembered."""

Address = tuple[Any, ...]
_Found = tuple[socket.AddressFamily, socket.SocketKind, int, str, Address]
"""One result of `getaddrinfo`."""

Dialed = tuple[socket.socket, Address | None]
"""A socket that never blocks, and its address if the name has others, too."""


class Dialer:
    """Tries the addresses of a name in turn, each with the whole timeout. The one that has failed last comes last."""

    def __init__(self) -> None:
        self._failed_at: dict[Address, float] = {}

    def failed(self, address: Address | None) -> None:
        if address is None:
            return
        if len(self._failed_at) >= FAILURES_MAX:
            self._failed_at.clear()
        self._failed_at[address] = time.monotonic()

    def has_failed_since(self, address: Address | None, since: float) -> bool:
        return address is not None and self._failed_at.get(address, since) > since

    def connect(self, host: str, port: int, timeout: float) -> Dialed:
        failures: list[Exception] = [OSError(f"{host} has no address")]
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        for family, _, _, _, address in self._in_order(found):
            with self._trying(address, failures), _new_socket(family) as connection:
                connection.settimeout(timeout)
                connection.connect(address)
                connection.setblocking(False)
                return connection, address if len(found) > 1 else None
        raise failures[-1]

    async def connect_async(self, host: str, port: int, timeout: float) -> Dialed:
        loop = asyncio.get_running_loop()
        failures: list[Exception] = [OSError(f"{host} has no address")]
        try:
            found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            found = await asyncio.wait_for(loop.getaddrinfo(host, port, type=socket.SOCK_STREAM), timeout)
        for family, _, _, _, address in self._in_order(found):
            with self._trying(address, failures), _new_socket(family) as connection:
                connection.setblocking(False)
                await asyncio.wait_for(loop.sock_connect(connection, address), timeout)
                return connection, address if len(found) > 1 else None
        raise failures[-1]

    def _in_order(self, found: Sequence[_Found]) -> list[_Found]:
        return sorted(found, key=lambda one: self._failed_at.get(one[4], float("-inf")))

    @contextlib.contextmanager
    def _trying(self, address: Address, failures: list[Exception]) -> Iterator[None]:
        """Moves the error of the block into `failures`."""
        try:
            yield
        except (OSError, asyncio.TimeoutError) as error:
            self.failed(address)
            failures.append(error)


@contextlib.contextmanager
def _new_socket(family: socket.AddressFamily) -> Iterator[socket.socket]:
    """Closes the socket only if the block raises."""
    with contextlib.ExitStack() as unused:
        connection = unused.enter_context(socket.socket(family, socket.SOCK_STREAM))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        yield connection
        unused.pop_all()

"""`LongPoll` ends a waiting request without losing an answer that is already on its way.

The client closes only its own half of the connection. The node then ends the request and closes the other half, so the
client reads either the answer or the end of the stream. Some proxies do not pass a half-close on, and httpx cannot make
one. The node then answers when the wait is over.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator


class LongPoll:
    """Belongs to one request in one event loop. After `end`, that request is not sent again."""

    def __init__(self) -> None:
        self.is_ended = False
        self.is_in_progress = False
        """True while a node may answer. At other times, the request can be cancelled without a loss."""
        self._connection: socket.socket | None = None

    @contextlib.contextmanager
    def in_progress(self, connection: socket.socket | None = None) -> Iterator[None]:
        self.is_in_progress, self._connection = True, connection
        try:
            yield
        finally:
            self.is_in_progress, self._connection = False, None

    def end(self) -> None:
        self.is_ended = True
        if self._connection is not None:
            with contextlib.suppress(OSError):  # The node has closed it.
                self._connection.shutdown(socket.SHUT_WR)

"""The TLS of one connection of `direct`. Uses no I/O: OpenSSL turns bytes into bytes, and checks the certificate."""

from __future__ import annotations

import ssl
from collections.abc import Generator

from .wire import Reading

_RECORD_BYTES = 16 * 1024


class Tls:
    def __init__(self, context: ssl.SSLContext, host: str) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._session = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        self._is_closed = False

    def next_flight(self) -> bytes | None:
        """The next bytes of the handshake, or `None` after its end. The last ones go with the first request."""
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            return self._outgoing.read()
        return None

    def read_flight(self) -> Generator[None, bytes, None]:
        """Takes the next bytes of the server's handshake."""
        if received := (yield):
            self._incoming.write(received)
        else:
            self._incoming.write_eof()

    def encrypt(self, request: bytes) -> bytes:
        unwritten = memoryview(request)
        while unwritten:
            unwritten = unwritten[self._session.write(unwritten) :]
        return self._outgoing.read()

    def decrypt_for(self, reading: Reading) -> Reading:
        """Passes the content of the received records on to `reading`."""
        next(reading)
        try:
            while True:
                received = yield
                if content := self._decrypt(received):
                    reading.send(content)
                if self._is_closed or not received:
                    reading.send(b"")
        except StopIteration as end:
            answer, stays_open = end.value
            return answer, stays_open and not self._is_closed

    def _decrypt(self, received: bytes) -> bytes:
        self._incoming.write(received)
        parts = []
        try:
            while self._incoming.pending or self._session.pending():
                parts.append(self._session.read(_RECORD_BYTES))
                if not parts[-1]:
                    self._is_closed = True
                    break
        except ssl.SSLWantReadError:
            pass  # The rest of a record has not arrived.
        except ssl.SSLZeroReturnError:
            self._is_closed = True
        return b"".join(parts)

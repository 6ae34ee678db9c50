"""The part of HTTP/1.1 that `direct` needs. Uses no I/O."""

from __future__ import annotations

from collections.abc import Generator, Mapping

import httpx

HEAD_BYTES_MAX = 64 * 1024

Reading = Generator[None, bytes, tuple[httpx.Response, bool]]
"""Is sent the received bytes, and empty bytes at the end of the stream. Returns the response, and whether the
connection can take another request."""


def request_bytes(method: str, target: str, host: str, headers: Mapping[str, str], content: bytes | None) -> bytes:
    lines = [f"{method} {target} HTTP/1.1", f"host: {host}", "user-agent: quorate-client"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if content is not None or method != "GET":
        lines.append(f"content-length: {len(content or b'')}")
    if not "".join(lines).isprintable():
        raise httpx.LocalProtocolError("a header or the path has a control character")
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + (content or b"")


def read_response() -> Reading:
    """Raises `httpx.RemoteProtocolError` if the response is incomplete or no HTTP."""
    stream = _Stream()
    try:
        status = 100
        while status < 200:
            first, *lines = (yield from stream.until(b"\r\n\r\n")).split(b"\r\n")
            version, code, *_ = first.split(b" ")
            status = int(code)
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(b":") for line in lines)}
        stays_open = version == b"HTTP/1.1" and b"close" not in headers.get(b"connection", b"").lower()
        if status in (204, 304):
            body = b""
        elif b"chunked" in headers.pop(b"transfer-encoding", b"").lower():
            body = yield from stream.chunks()
        elif b"content-length" in headers:
            body = yield from stream.exactly(int(headers[b"content-length"]))
        else:
            body, stays_open = (yield from stream.rest()), False
    except ValueError as error:
        raise httpx.RemoteProtocolError(f"the answer is no HTTP: {error}") from error
    return httpx.Response(status, headers=headers, content=body), stays_open and not stream.buffer


class _Stream:
    def __init__(self) -> None:
        self.buffer = bytearray()

    def until(self, end: bytes) -> Generator[None, bytes, bytes]:
        while (at := self.buffer.find(end)) < 0:
            if len(self.buffer) > HEAD_BYTES_MAX:
                raise ValueError("a line is too long")
            yield from self._more()
        return self._take(at + len(end))[:at]

    def exactly(self, size: int) -> Generator[None, bytes, bytes]:
        if size < 0:
            raise ValueError("a length is negative")
        while len(self.buffer) < size:
            yield from self._more()
        return self._take(size)

    def chunks(self) -> Generator[None, bytes, bytes]:
        body = bytearray()
        while size := int((yield from self.until(b"\r\n")).partition(b";")[0], 16):
            body += yield from self.exactly(size)
            yield from self.until(b"\r\n")
        while (yield from self.until(b"\r\n")):
            pass  # Trailers
        return bytes(body)

    def rest(self) -> Generator[None, bytes, bytes]:
        while received := (yield):
            self.buffer += received
        return self._take(len(self.buffer))

    def _more(self) -> Generator[None, bytes, None]:
        received = yield
        if not received:
            raise httpx.RemoteProtocolError("the connection was closed before the answer was complete")
        self.buffer += received

    def _take(self, size: int) -> bytes:
        taken = bytes(self.buffer[:size])
        del self.buffer[:size]
        return taken

"""The part of HTTP/1.1 that `direct` needs. Uses no I/O."""

from __future__ import annotations

import json
from collections.abc import Generator, Mapping
from typing import Any, NamedTuple

import httpx

HEAD_BYTES_MAX = 64 * 1024


class Answer(NamedTuple):
    """The part of `httpx.Response` that most calls need. Making one of those takes a third of a call's time."""

    status_code: int
    headers: dict[str, str]
    """Their names are in lower case."""
    content: bytes

    def json(self) -> Any:
        return json.loads(self.content.decode())


def as_response(answer: Answer | httpx.Response) -> httpx.Response:
    if isinstance(answer, httpx.Response):
        return answer
    headers = httpx.Headers(answer.headers, encoding="latin-1")
    return httpx.Response(answer.status_code, headers=headers, content=answer.content)


Reading = Generator[None, bytes, tuple[Answer, bool]]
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
            first, *lines = (yield from stream.until(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            version, code, *_ = first.split(" ")
            status = int(code)
        headers = {}
        for line in lines:
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()
        stays_open = version == "HTTP/1.1" and "close" not in headers.get("connection", "").lower()
        if status in (204, 304):
            body = b""
        elif "chunked" in headers.pop("transfer-encoding", "").lower():
            body = yield from stream.chunks()
        elif "content-length" in headers:
            body = yield from stream.exactly(int(headers["content-length"]))
        else:
            body, stays_open = (yield from stream.rest()), False
    except ValueError as error:
        raise httpx.RemoteProtocolError(f"the answer is no HTTP: {error}") from error
    return Answer(status, headers, body), stays_open and not stream.buffer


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

"""Clients of HTTP/1 and HTTP/2 on loopback that can stop sending or reading. No library client does that."""

import asyncio
import contextlib
import socket
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

# A client that has misbehaved, or has had no answer in `ANSWER_SECONDS_MAX`.
STALLED = "stalled"
CLOSED = "closed"
# The headers of HTTP/2 are not decoded: only a response that is no error of gRPC has a body.
WITH_BODY = "with body"
WITHOUT_BODY = "without body"
REFUSALS = {"400", "413", "422", "429", "431", "503", WITHOUT_BODY}

STALL_SECONDS = 4
ANSWER_SECONDS_MAX = 90

DATA, HEADERS, RST_STREAM, SETTINGS, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 7, 8, 9
END_STREAM = ACK = 1
END_HEADERS = 4
FRAME_BYTES_MAX = 16384
FIRST_WINDOW_BYTES = 65535
WINDOW_BYTES_MAX = 2**31 - 1


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    # False if the client holds back the end of the body.
    is_whole: bool = True
    is_read: bool = True

    def all_headers(self) -> dict[str, str]:
        return {"content-type": "application/json"} | self.headers


@dataclass(frozen=True)
class Answer:
    status: str
    seconds: float


@contextlib.asynccontextmanager
async def connect(port: int, is_read: bool) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    with socket.socket(proto=socket.IPPROTO_TCP) as link:
        if not is_read:
            # With large segments, the kernel would take megabytes of the response from the node.
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
        link.setblocking(False)
        await asyncio.get_running_loop().sock_connect(link, ("127.0.0.1", port))
        reader, writer = await asyncio.open_connection(sock=link)
        try:
            yield reader, writer
        finally:
            writer.transport.abort()
            await asyncio.sleep(0)


async def over_http1(port: int, request: Request) -> Answer:
    began = time.monotonic()
    length = len(request.body) + (not request.is_whole)
    headers = request.all_headers() | {"host": "127.0.0.1", "connection": "close", "content-length": str(length)}
    lines = [f"{request.method} {request.path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
    try:
        async with connect(port, request.is_read) as (reader, writer):
            writer.write("\r\n".join([*lines, "", ""]).encode() + request.body)
            async with asyncio.timeout(ANSWER_SECONDS_MAX if request.is_whole else STALL_SECONDS):
                answer = Answer((await reader.readexactly(12))[9:].decode(), time.monotonic() - began)
            if not request.is_read:
                await asyncio.sleep(STALL_SECONDS)
            with contextlib.suppress(ConnectionError):
                while request.is_read and await reader.read(1 << 20):
                    pass
            return answer
    except TimeoutError:
        return Answer(STALLED, time.monotonic() - began)
    except (ConnectionError, asyncio.IncompleteReadError):
        return Answer(CLOSED, time.monotonic() - began)


async def over_http2(port: int, request: Request, streams: int) -> list[Answer]:
    """Sends the request on so many streams of one connection."""
    began = time.monotonic()
    answers: dict[int, Answer] = {}
    rest = CLOSED
    try:
        async with connect(port, is_read=True) as (reader, writer):
            async with asyncio.timeout(ANSWER_SECONDS_MAX if request.is_whole and request.is_read else STALL_SECONDS):
                async for stream, status in exchange(reader, writer, request, streams):
                    answers.setdefault(stream, Answer(status, time.monotonic() - began))
                    if len(answers) == streams:
                        break
    except TimeoutError:
        rest = STALLED
    except (ConnectionError, asyncio.IncompleteReadError):
        pass
    return [*answers.values(), *[Answer(rest, time.monotonic() - began)] * (streams - len(answers))]


async def exchange(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: Request, streams: int
) -> AsyncIterator[tuple[int, str]]:
    """Yields each stream that has ended. A client that does not read gives its streams no window."""
    window = b"\0\4" + (WINDOW_BYTES_MAX if request.is_read else 0).to_bytes(4)
    writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, window))
    writer.write(frame(WINDOW_UPDATE, 0, 0, (WINDOW_BYTES_MAX - FIRST_WINDOW_BYTES).to_bytes(4)))
    numbers = range(1, 2 * streams, 2)
    writer.write(b"".join(head(request, stream) for stream in numbers))
    windows = dict.fromkeys([0, *numbers], FIRST_WINDOW_BYTES)
    unsent = {stream: memoryview(request.body) for stream in numbers if request.body}
    with_body = set()
    while True:
        for stream in list(unsent):
            while size := min(len(unsent[stream]), windows[0], windows[stream], FRAME_BYTES_MAX):
                part, unsent[stream] = unsent[stream][:size], unsent[stream][size:]
                writer.write(frame(DATA, END_STREAM * (request.is_whole and not unsent[stream]), stream, bytes(part)))
                windows[0] -= size
                windows[stream] -= size
        prefix = await reader.readexactly(9)
        kind, flags, stream = prefix[3], prefix[4], int.from_bytes(prefix[5:])
        payload = await reader.readexactly(int.from_bytes(prefix[:3]))
        if kind == GOAWAY:
            return
        if kind == SETTINGS and not flags & ACK:
            writer.write(frame(SETTINGS, ACK, 0, b""))
        elif kind == WINDOW_UPDATE:
            windows[stream] += int.from_bytes(payload)
        elif kind == DATA:
            with_body.add(stream)
        if kind == RST_STREAM or (kind in (DATA, HEADERS) and flags & END_STREAM):
            unsent.pop(stream, None)
            yield stream, WITH_BODY if stream in with_body else WITHOUT_BODY


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def head(request: Request, stream: int) -> bytes:
    pseudo = {":method": request.method, ":scheme": "http", ":authority": "127.0.0.1", ":path": request.path}
    block = b"".join(b"\0" + literal(name) + literal(value) for name, value in (pseudo | request.all_headers()).items())
    frames = []
    for at in range(0, len(block), FRAME_BYTES_MAX):
        flags = END_HEADERS * (at + FRAME_BYTES_MAX >= len(block))
        flags |= END_STREAM * (at == 0 and request.is_whole and not request.body)
        frames.append(frame(CONTINUATION if at else HEADERS, flags, stream, block[at : at + FRAME_BYTES_MAX]))
    return b"".join(frames)


def literal(text: str) -> bytes:
    """A string of HPACK without compression."""
    length = bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)
    return length + text.encode()


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)

"""Passes JSON through the codec of an app.

An *envelope* is an object with the member `$quorate`, which says what it stands for. Values without one are read as
they are, so an app can get a codec while it has tasks and runs.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol, TypeVar

from . import codec_loop

T = TypeVar("T")
R = TypeVar("R")

TAG = "$quorate"

CONCURRENT_MAX = 16
"""The number of values of one list that a codec gets at a time."""


class ValueCodec(Protocol):
    """Changes values before they reach the cluster: it may encrypt them, or store them elsewhere.

    The codec gets several values at a time, and its time does not count towards a `timeout`. It may keep a connection:
    in each process, it stays in the event loop that calls it first. For plain code, that is a lasting loop in a thread,
    so a codec should not block.

    Size limits apply to the encoded value, and for `emit` also to the value before encoding. Each worker process keeps
    up to 32 MiB of decoded values of runs in memory. A call can be repeated with its `idempotency_key` only if `encode`
    returns the same JSON again.
    """

    async def encode(self, json: Any, /) -> Any:
        """Returns JSON from which `decode` gets the value back."""

    async def decode(self, json: Any, /) -> Any: ...


class CodecError(Exception):
    """The app's codec has raised an exception, or the app lacks the codec that a value needs."""


class WrappedCodec:
    """Calls the codec of an app in the right event loop. It is the base of the client's own codecs."""

    def __init__(self, codec: ValueCodec) -> None:
        self._codec = codec

    async def encode(self, json: Any, /) -> Any:
        return await codec_loop.call(self._codec, lambda: self._codec.encode(json))

    async def decode(self, json: Any, /) -> Any:
        return await codec_loop.call(self._codec, lambda: self._codec.decode(json))


class BlockingCodec(WrappedCodec):
    """For a caller without an event loop, whose coroutines must never suspend."""

    async def encode(self, json: Any, /) -> Any:
        return codec_loop.call_blocking(self._codec, lambda: self._codec.encode(json))

    async def decode(self, json: Any, /) -> Any:
        return codec_loop.call_blocking(self._codec, lambda: self._codec.decode(json))


def tag_of(data: Any) -> Any:
    return data.get(TAG) if isinstance(data, dict) else None


async def sealed(codec: ValueCodec | None, value: Any) -> Any:
    if codec is None or value is None:
        return value if tag_of(value) is None else {TAG: "plain", "data": value}
    try:
        return {TAG: "codec", "data": await _wrapped(codec).encode(value)}
    except Exception as error:
        raise CodecError(f"the codec cannot encode a value: {error!r}") from error


async def opened(codec: ValueCodec | None, data: Any) -> Any:
    if tag_of(data) != "codec":
        return data.get("data") if tag_of(data) == "plain" else data
    if codec is None:
        raise CodecError("a value was encoded by a codec, but this app has none; use Quorate(codec=…)")
    try:
        return await _wrapped(codec).decode(data.get("data"))
    except Exception as error:
        raise CodecError(f"the codec cannot decode a value: {error!r}") from error


async def sealed_call(codec: ValueCodec | None, call: dict[str, Any]) -> dict[str, Any]:
    """Replaces `args` and `kwargs` of a task's payload or a message by one argument. The rest stays readable."""
    arguments = {name: call[name] for name in ("args", "kwargs") if call.get(name)}
    if codec is None or not arguments:
        return call
    return {name: item for name, item in call.items() if name != "kwargs"} | {"args": [await sealed(codec, arguments)]}


async def opened_call(codec: ValueCodec | None, call: dict[str, Any]) -> dict[str, Any]:
    args = call.get("args")
    if not (isinstance(args, list) and len(args) == 1 and tag_of(args[0]) == "codec"):
        return call
    return {**call, "args": [], **await opened(codec, args[0])}


async def each(
    convert: Callable[[ValueCodec | None, T], Awaitable[R]], codec: ValueCodec | None, items: Sequence[T]
) -> list[R]:
    """Converts the items concurrently, so that the waits of a slow codec do not add up. Keeps their order."""
    if codec is None or len(items) < 2:
        return [await convert(codec, item) for item in items]
    if isinstance(codec, BlockingCodec):
        inner = codec._codec
        return codec_loop.call_blocking(inner, lambda: each(convert, inner, items))
    left = iter(enumerate(items))
    converted: dict[int, R] = {}

    async def work() -> None:
        for index, item in left:
            converted[index] = await convert(codec, item)

    workers = [asyncio.create_task(work()) for _ in items[:CONCURRENT_MAX]]
    try:
        await asyncio.gather(*workers)
    finally:
        for worker in workers:
            worker.cancel()
    return [converted[index] for index in range(len(items))]


def _wrapped(codec: ValueCodec) -> WrappedCodec:
    return codec if isinstance(codec, WrappedCodec) else WrappedCodec(codec)

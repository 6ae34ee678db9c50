"""`RunCache` keeps facts about runs from one lease to the next, in one process. A run is correct without it."""

from __future__ import annotations

import collections
import copy
import hashlib
from typing import Any

from ...transport.http import Caller, decode, encode
from ...values.envelopes import ValueCodec
from ..codec_retries import RetryingCodec
from ..leased import Leased

BYTES_MAX = 32 * 1024 * 1024

ENTRY_BYTES = 256
"""The memory that an entry takes besides its value."""


class RunCache:
    """Drops the entries that were not used for the longest time."""

    def __init__(self) -> None:
        self._values: collections.OrderedDict[bytes, bytes] = collections.OrderedDict()
        self._bytes = 0

    def get(self, run: Leased, name: bytes) -> bytes | None:
        key = _key(run, name)
        if key in self._values:
            self._values.move_to_end(key)
        return self._values.get(key)

    def put(self, run: Leased, name: bytes, value: bytes) -> None:
        key = _key(run, name)
        if key in self._values:
            self._drop(key)
        self._values[key] = value
        self._bytes += ENTRY_BYTES + len(value)
        while self._bytes > BYTES_MAX:
            self._drop(next(iter(self._values)))

    def caller_for(self, run: Leased, caller: Caller) -> Caller:
        """The same caller, with a codec that retries, and that decodes each value of the run once."""
        if caller.codec is None:
            return caller
        own = copy.copy(caller)
        own.codec = _CachingCodec(caller.codec, self, run)
        return own

    def _drop(self, key: bytes) -> None:
        self._bytes -= ENTRY_BYTES + len(self._values.pop(key))


class _CachingCodec(RetryingCodec):
    """`encode` adds nothing to the cache: a function must get what another process would decode."""

    def __init__(self, codec: ValueCodec, cache: RunCache, run: Leased) -> None:
        super().__init__(codec)
        self._cache = cache
        self._run = run

    async def decode(self, json: Any, /) -> Any:
        name = encode(json)
        if (text := self._cache.get(self._run, name)) is None:
            text = encode(await super().decode(json))
            self._cache.put(self._run, name, text)
        return decode(text)


def _key(run: Leased, name: bytes) -> bytes:
    return hashlib.blake2b(f"{run.id} {run.payload.get('instance')} ".encode() + name, digest_size=16).digest()

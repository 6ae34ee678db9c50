"""The cursors of a consumer. Each is a document, written on the condition of its version."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, cast

from .api.feed import Feed
from .api.resources import Documents
from .errors import NotFoundError, VersionMismatchError
from .transport.http import Caller

COLLECTION = "quorate.consumers"
"""Holds the cursors. Consumers do not get its changes, because each would cause the next one."""

RESET = "reset"
"""Takes the place of the cursor while a part waits for the consumer's `on_reset`."""


class Reader(Protocol):
    """The part of `Consumer` that a cursor needs."""

    @property
    def name(self) -> str: ...

    @property
    def start(self) -> str: ...

    @property
    def types(self) -> Sequence[str]: ...


class Cursor:
    """The place of a consumer in one part."""

    def __init__(self, caller: Caller, consumer: Reader, part: int) -> None:
        self._caller, self._consumer, self.part = caller, consumer, part
        self._documents = Documents(caller)
        self._id = f"{consumer.name}@{part}"
        self.version = 0
        self.text = ""

    async def find(self) -> bool:
        """Reads the stored cursor. False if there is none."""
        try:
            stored, self.version = await self._documents.get_with_version(COLLECTION, self._id)
        except NotFoundError:
            return False
        self.text = cast("dict[str, str]", stored)["cursor"]
        return True

    async def load(self) -> None:
        """Reads the stored cursor. If there is none, it stores the consumer's start."""
        while not await self.find():
            if await self.store(await self._start()):
                return

    async def store(self, text: str) -> bool:
        """False if another reader has moved the cursor."""
        if text != self.text:
            try:
                self.version = await self._documents.put(
                    COLLECTION, self._id, {"cursor": text}, if_version=self.version
                )
            except VersionMismatchError:
                return False
            self.text = text
        return True

    async def overwrite(self, text: str) -> None:
        """Stores the text, wherever another reader has moved the cursor."""
        await self.find()
        while not await self.store(text):
            await self.find()

    async def _start(self) -> str:
        consumer = self._consumer
        first_parts = await first_parts_of(self._caller, consumer.name)
        # A resharding or a restore has added this part, with things that the consumer may not have seen.
        if first_parts is not None and self.part >= first_parts:
            return "snapshot"
        if consumer.start != "now":
            return consumer.start
        return (await Feed(self._caller).page(self.part, "now", types=consumer.types))["cursor"]


async def count_parts(caller: Caller) -> int:
    return len((await Feed(caller).get())["parts"])


async def first_parts_of(caller: Caller, consumer: str) -> int | None:
    """The number of parts that the feed had when the consumer was new."""
    try:
        return cast("dict[str, int]", await Documents(caller).get(COLLECTION, consumer))["first_parts"]
    except NotFoundError:
        return None

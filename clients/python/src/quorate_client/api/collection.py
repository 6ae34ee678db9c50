"""A collection of documents, with its indexes and queries."""

from __future__ import annotations

import math
import time
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any
from urllib.parse import quote

from typing_extensions import TypedDict

from ..errors import ApiError, NotFoundError, VersionMismatchError
from ..transport.http import Caller, blocking, encode
from ..types import DocumentInfo, Page
from .resources import Documents

Scalar = str | int | float | bool | Decimal | datetime | None
Bound = int | float | Decimal | datetime | str
Indexes = Iterable[str | Sequence[str]]

BUILD_PAUSE = 0.2
"""Seconds between two queries while their index is being built."""


class IndexInfo(TypedDict):
    fields: list[str]
    status: str
    """`building` or `ready`."""


class CollectionInfo(TypedDict):
    name: str
    indexes: list[IndexInfo]
    version: int


class Collection:
    """The documents of one collection. `get`, `put`, `patch` and `delete` are those of `app.documents`.

    The first query that lacks an index declares `indexes`. It keeps those that other programs have declared.
    """

    def __init__(self, caller: Caller, name: str, indexes: Indexes = ()) -> None:
        if isinstance(indexes, str):
            raise TypeError(f"`indexes` is a list, such as [[{indexes!r}]]")
        self.name = name
        self.indexes = [[index] if isinstance(index, str) else list(index) for index in indexes]
        self._caller = caller
        self._path = f"/v1/collections/{quote(name, safe='')}"
        documents = Documents(caller)
        self.get = partial(documents.get, name)
        self.get_with_version = partial(documents.get_with_version, name)
        self.put = partial(documents.put, name)
        self.patch = partial(documents.patch, name)
        self.delete = partial(documents.delete, name)

    async def declare(self, *, drop_others: bool = False) -> CollectionInfo:
        """Adds the missing indexes. Call it early for a large collection: they are built in the background."""
        while True:
            try:
                present = await self._caller.read(CollectionInfo, self._path)
            except NotFoundError:
                present = {"name": self.name, "indexes": [], "version": 0}
            old = [index["fields"] for index in present["indexes"]]
            wanted = [fields for fields in old if not drop_others or fields in self.indexes]
            wanted += [fields for fields in self.indexes if fields not in old]
            if wanted == old:
                return present
            try:
                body, version = {"indexes": wanted}, present["version"]
                return await self._caller.write(CollectionInfo, "PUT", self._path, body, if_version=version)
            except VersionMismatchError:
                continue  # Somebody else changed the indexes meanwhile.

    async def find(
        self,
        where: Mapping[str, Scalar] | None = None,
        /,
        *,
        order: str | None = None,
        gt: Bound | None = None,
        gte: Bound | None = None,
        lt: Bound | None = None,
        lte: Bound | None = None,
        limit: int = 20,
        starting_after: str | None = None,
        **equal: Scalar,
    ) -> Page[DocumentInfo]:
        """The documents whose fields have these values: `find(status="open", order="-total", gte=1000)`.

        `where` takes the fields that cannot be keywords: `find({"address.city": "Oslo"})`. `order` and the bounds apply
        to the last field of the index. While the index is being built, it waits up to the app's timeout.
        """
        bounds = {"gt": gt, "gte": gte, "lt": lt, "lte": lte}
        params: dict[str, Any] = {f"eq.{field}": _text(value) for field, value in {**(where or {}), **equal}.items()}
        params |= {name: _bound_text(bound) for name, bound in bounds.items() if bound is not None}
        if not params and order is None:
            raise TypeError("a query needs a field, a bound or `order`; `app.documents.list` reads all documents")
        params |= {"order": order, "limit": limit, "starting_after": starting_after}
        path = f"/v1/documents/{quote(self.name, safe='')}"
        deadline, may_declare = time.monotonic() + self._caller.timeout, bool(self.indexes)
        while True:
            try:
                return await self._caller.read(Page[DocumentInfo], path, params)
            except ApiError as error:
                if error.code == "no-index" and may_declare:
                    may_declare = False
                    await self.declare()
                elif error.code == "index-building" and time.monotonic() < deadline:
                    await self._caller.io.sleep(BUILD_PAUSE)
                else:
                    raise

    async def find_one(self, where: Mapping[str, Scalar] | None = None, /, **query: Any) -> DocumentInfo | None:
        """The first result of `find`, or `None`. An index does not make a value unique."""
        return next(iter((await self.find(where, limit=1, **query))["data"]), None)


class BlockingCollection:
    """A `Collection` for code without an event loop."""

    def __init__(self, collection: Collection) -> None:
        self.name = collection.name
        self.indexes = collection.indexes
        self.get = blocking(collection.get)
        self.get_with_version = blocking(collection.get_with_version)
        self.put = blocking(collection.put)
        self.patch = blocking(collection.patch)
        self.delete = blocking(collection.delete)
        self.declare = blocking(collection.declare)
        self.find = blocking(collection.find)
        self.find_one = blocking(collection.find_one)


def _text(value: Scalar) -> str:
    """A value as JSON, so that the text "1" does not find the number 1."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"the time {value} needs a time zone")
        return value.isoformat()
    if isinstance(value, Decimal):
        if not math.isfinite(value):
            raise ValueError(f"{value} is no JSON number")
        return str(value)
    return encode(value).decode()


def _bound_text(bound: Bound) -> str:
    return bound if isinstance(bound, str) else _text(bound)

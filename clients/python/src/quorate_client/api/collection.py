"""A collection of documents, with its indexes and queries."""

from __future__ import annotations

import copy
import math
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any, TypeVar
from urllib.parse import quote

from typing_extensions import TypedDict

from ..errors import ApiError, NotFoundError, VersionMismatchError
from ..transport.http import Caller, blocking, encode
from ..types import DocumentInfo, Page
from .resources import Documents


@dataclass(frozen=True)
class Prefix:
    """Finds the texts that begin with this one: `find(name=Prefix("Ad"))`. It must be the last field of the index."""

    text: str


T = TypeVar("T")
Scalar = str | int | float | bool | Decimal | datetime | None
Condition = Scalar | Prefix | Sequence[Scalar] | AbstractSet[Scalar]
"""A value, a prefix, or a list, tuple or set of up to 100 values."""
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
    """The documents of one collection. Its reads and writes by id are those of `app.documents`.

    The first query that lacks an index declares `indexes`. It keeps those that other programs have declared.
    """

    def __init__(self, caller: Caller, name: str, indexes: Indexes = ()) -> None:
        if isinstance(indexes, str):
            raise TypeError(f"`indexes` is a list, such as [[{indexes!r}]]")
        self.name = name
        self.indexes = [[index] if isinstance(index, str) else list(index) for index in indexes]
        self._caller = caller
        self._path = f"/v1/collections/{quote(name, safe='')}"
        self._fields: str | None = None
        documents = Documents(caller)
        self.get = partial(documents.get, name)
        self.get_with_version = partial(documents.get_with_version, name)
        self.put = partial(documents.put, name)
        self.put_many = partial(documents.put_many, name)
        self.patch = partial(documents.patch, name)
        self.json_patch = partial(documents.json_patch, name)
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

    def only(self, field: str, /, *others: str) -> Collection:
        """The same collection, whose queries return only these fields: `users.only("name", "to.email").find(…)`."""
        projected = copy.copy(self)
        projected._fields = ",".join([field, *others])
        return projected

    async def find(
        self,
        where: Mapping[str, Condition] | None = None,
        /,
        *,
        order: str | None = None,
        gt: Bound | None = None,
        gte: Bound | None = None,
        lt: Bound | None = None,
        lte: Bound | None = None,
        limit: int = 20,
        starting_after: str | None = None,
        **equal: Condition,
    ) -> Page[DocumentInfo]:
        """The documents whose fields have these values: `find(status=["open", "paid"], order="-total", gte=1000)`.

        `where` takes the fields that cannot be keywords: `find({"address.city": "Oslo"})`. `order` and the bounds apply
        to the last field of the index. A bound such as `"1000"` is a number; `'"1000"'` is the text. While the index is
        being built, it waits up to the app's timeout.
        """
        params = _query({**(where or {}), **equal}, order, {"gt": gt, "gte": gte, "lt": lt, "lte": lte})
        if not params and self._fields is None:
            raise TypeError("a query needs a field, a bound or `order`; `app.documents.list` reads all documents")
        page = {"limit": limit, "starting_after": starting_after, "fields": self._fields}
        return await self._read(Page[DocumentInfo], {**params, **page})

    async def find_one(self, where: Mapping[str, Condition] | None = None, /, **query: Any) -> DocumentInfo | None:
        """The first result of `find`, or `None`. An index does not make a value unique."""
        return next(iter((await self.find(where, limit=1, **query))["data"]), None)

    async def count(
        self,
        where: Mapping[str, Condition] | None = None,
        /,
        *,
        order: str | None = None,
        gt: Bound | None = None,
        gte: Bound | None = None,
        lt: Bound | None = None,
        lte: Bound | None = None,
        **equal: Condition,
    ) -> int:
        """The number of documents that `find` would return on all pages. Without arguments, it counts all."""
        params = _query({**(where or {}), **equal}, order, {"gt": gt, "gte": gte, "lt": lt, "lte": lte})
        return (await self._read(dict[str, int], {**params, "count": "true"}))["count"]

    async def _read(self, answer: type[T], params: Mapping[str, Any]) -> T:
        path = f"/v1/documents/{quote(self.name, safe='')}"
        deadline, may_declare = time.monotonic() + self._caller.timeout, bool(self.indexes)
        while True:
            try:
                return await self._caller.read(answer, path, params)
            except ApiError as error:
                if error.code == "no-index" and may_declare:
                    may_declare = False
                    await self.declare()
                elif error.code == "index-building" and time.monotonic() < deadline:
                    await self._caller.io.sleep(BUILD_PAUSE)
                else:
                    raise


class BlockingCollection:
    """A `Collection` for code without an event loop."""

    def __init__(self, collection: Collection) -> None:
        self._collection = collection
        self.name = collection.name
        self.indexes = collection.indexes
        self.get = blocking(collection.get)
        self.get_with_version = blocking(collection.get_with_version)
        self.put = blocking(collection.put)
        self.put_many = blocking(collection.put_many)
        self.patch = blocking(collection.patch)
        self.json_patch = blocking(collection.json_patch)
        self.delete = blocking(collection.delete)
        self.declare = blocking(collection.declare)
        self.find = blocking(collection.find)
        self.find_one = blocking(collection.find_one)
        self.count = blocking(collection.count)

    def only(self, field: str, /, *others: str) -> BlockingCollection:
        """The same collection, whose queries return only these fields."""
        return BlockingCollection(self._collection.only(field, *others))


def _query(where: Mapping[str, Condition], order: str | None, bounds: Mapping[str, Bound | None]) -> dict[str, str]:
    params = {name: _bound_text(bound) for name, bound in bounds.items() if bound is not None}
    for field, condition in where.items():
        if isinstance(condition, Prefix):
            order = order or field
            if order.removeprefix("-") != field:
                raise TypeError(f"a query with a prefix of `{field}` is sorted by that field, and has no other prefix")
            params["prefix"] = condition.text
        elif isinstance(condition, Sequence | AbstractSet) and not isinstance(condition, str):
            params[f"in.{field}"] = f"[{','.join(map(_text, condition))}]"
        else:
            params[f"eq.{field}"] = _text(condition)
    return params if order is None else {**params, "order": order}


def _text(value: Scalar) -> str:
    """A value as JSON, so that the text "1" does not find the number 1."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"the time {value} needs a time zone")
        return encode(value.isoformat()).decode()
    if isinstance(value, Decimal):
        if not math.isfinite(value):
            raise ValueError(f"{value} is no JSON number")
        return str(value)
    return encode(value).decode()


def _bound_text(bound: Bound) -> str:
    """The node reads a text that may be a number, a time or a quoted text. Any other text gets quotes."""
    return bound if isinstance(bound, str) and re.match(r'\s*[-\d"]', bound) else _text(bound)

"""A collection of documents, with its indexes and queries."""

from __future__ import annotations

import copy
import functools
import inspect
import re
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Concatenate, ParamSpec, TypeVar
from urllib.parse import quote

from typing_extensions import Self, TypedDict

from ..errors import ApiError, NotFoundError, VersionMismatchError
from ..transport.http import Caller
from ..types import DocumentInfo, Page
from .document_json import document_json
from .modes import M, Request, Resource
from .resources import Documents


@dataclass(frozen=True)
class Prefix:
    """Finds the texts that begin with this one: `find(name=Prefix("Ad"))`. It must be the last field of the index."""

    text: str


P = ParamSpec("P")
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


def _by_id(method: Callable[Concatenate[Any, str, P], Coroutine[Any, Any, T]]) -> Request[P, T]:
    """A method of `Documents`, with the collection's name as its first argument."""

    async def call(collection: Collection[Any], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await method(Documents(collection._caller), collection.name, *args, **kwargs)

    signature = inspect.signature(method)
    own, _, *others = signature.parameters.values()
    functools.update_wrapper(call, method)
    vars(call)["__signature__"] = signature.replace(parameters=[own, *others])
    return Request(call)


class Collection(Resource[M]):
    """The documents of one collection. Its reads and writes by id are those of `app.documents`.

    The first query that lacks an index declares `indexes`. It keeps those that other programs have declared.
    """

    get = _by_id(Documents.get)
    get_with_version = _by_id(Documents.get_with_version)
    put = _by_id(Documents.put)
    put_many = _by_id(Documents.put_many)
    patch = _by_id(Documents.patch)
    json_patch = _by_id(Documents.json_patch)
    delete = _by_id(Documents.delete)

    def __init__(self, caller: Caller, name: str, indexes: Indexes = (), mode: M | None = None) -> None:
        super().__init__(caller, mode)
        if isinstance(indexes, str):
            raise TypeError(f"`indexes` is a list, such as [[{indexes!r}]]")
        self.name = name
        self.indexes = [[index] if isinstance(index, str) else list(index) for index in indexes]
        self._path = f"/v1/collections/{quote(name, safe='')}"
        self._fields: str | None = None

    @Request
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

    def only(self, field: str, /, *others: str) -> Self:
        """The same collection, whose queries return only these fields: `users.only("name", "to.email").find(…)`."""
        projected = copy.copy(self)
        projected._fields = ",".join([field, *others])
        return projected

    @Request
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

        `where` takes the fields that cannot be keywords: `find({"address.city": "Oslo"})`. `order` names the last field
        of the index, and the bounds apply to it. `id`, `created_at` and `updated_at` are the entry's own, unless the
        documents have such a field. While the index is being built, it waits up to the app's timeout.

        Without `order`, bounds raise `TypeError` unless `indexes` leaves only one possible field.
        """
        params = self._query({**(where or {}), **equal}, order, {"gt": gt, "gte": gte, "lt": lt, "lte": lte})
        if not params and self._fields is None:
            raise TypeError("a query needs a field, a bound or `order`; `app.documents.list` reads all documents")
        page = {"limit": limit, "starting_after": starting_after, "fields": self._fields}
        return await self._read(Page[DocumentInfo], {**params, **page})

    @Request
    async def find_one(self, where: Mapping[str, Condition] | None = None, /, **query: Any) -> DocumentInfo | None:
        """The first result of `find`, or `None`. An index does not make a value unique."""
        return next(iter((await self.find(where, limit=1, **query))["data"]), None)

    @Request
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
        params = self._query({**(where or {}), **equal}, order, {"gt": gt, "gte": gte, "lt": lt, "lte": lte})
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
                elif error.code == "no-index":
                    raise _with_python_advice(error) from None
                elif error.code == "index-building" and time.monotonic() < deadline:
                    await self._caller.io.sleep(BUILD_PAUSE)
                else:
                    raise

    def _query(
        self, where: Mapping[str, Condition], order: str | None, bounds: Mapping[str, Bound | None]
    ) -> dict[str, str]:
        limits = {name: _bound_text(bound) for name, bound in bounds.items() if bound is not None}
        params: dict[str, str] = {}
        for field, condition in where.items():
            if isinstance(condition, Prefix):
                order = order or field
                if order.removeprefix("-") != field:
                    raise TypeError(
                        f"a query with a prefix of `{field}` is sorted by that field, and has no other prefix"
                    )
                params["prefix"] = condition.text
            elif isinstance(condition, Sequence | AbstractSet) and not isinstance(condition, str | bytes):
                params[f"in.{field}"] = f"[{','.join(map(_text, condition))}]"
            else:
                params[f"eq.{field}"] = _text(condition)
        if limits and order is None:
            order = self._only_open_field(where)
        return params if order is None else {**params, **limits, "order": order}

    def _only_open_field(self, where: Mapping[str, Condition]) -> str:
        """The field in which all of `indexes` end, apart from those that end in a field with a value."""
        fields = {field for index in self.indexes for field in index[-1:] if field not in where}
        if len(fields) != 1:
            raise TypeError('`order` must name the field of the bounds, as in `find(order="total", gte=1000)`')
        return fields.pop()


def _with_python_advice(error: ApiError) -> ApiError:
    """The node advises a PUT of the collection, which would replace all of its indexes."""
    detail = re.sub(r"declare it with PUT [^;]*", "add it to `indexes=` of `app.collection(…)`", error.detail)
    return type(error)(error.status, error.problem | {"detail": detail})


def _text(value: object) -> str:
    """A value as JSON, so that the text "1" does not find the number 1."""
    return document_json(value).decode()


def _bound_text(bound: Bound) -> str:
    """A program may put quotes around a text that looks like a number. That bound is JSON already."""
    return bound if isinstance(bound, str) and re.fullmatch(r'"-?\d[\d.eE+-]*"', bound) else _text(bound)

from .errors import ApiError as ApiError, NotFoundError as NotFoundError, VersionMismatchError as VersionMismatchError
from .http import Caller as Caller, blocking as blocking, encode as encode
from .resources import Documents as Documents
from .types import DocumentInfo as DocumentInfo, Page as Page
from _typeshed import Incomplete
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from typing import Any
from typing_extensions import TypedDict

Scalar = str | int | float | bool | Decimal | datetime | None
Bound = int | float | Decimal | datetime | str
Indexes = Iterable[str | Sequence[str]]
BUILD_PAUSE: float

class IndexInfo(TypedDict):
    fields: list[str]
    status: str

class CollectionInfo(TypedDict):
    name: str
    indexes: list[IndexInfo]
    version: int

class Collection:
    name: Incomplete
    indexes: Incomplete
    get: Incomplete
    get_with_version: Incomplete
    put: Incomplete
    patch: Incomplete
    delete: Incomplete
    def __init__(self, caller: Caller, name: str, indexes: Indexes = ()) -> None: ...
    async def declare(self, *, drop_others: bool = False) -> CollectionInfo: ...
    async def find(self, where: Mapping[str, Scalar] | None = None, /, *, order: str | None = None, gt: Bound | None = None, gte: Bound | None = None, lt: Bound | None = None, lte: Bound | None = None, limit: int = 20, starting_after: str | None = None, **equal: Scalar) -> Page[DocumentInfo]: ...
    async def find_one(self, where: Mapping[str, Scalar] | None = None, /, **query: Any) -> DocumentInfo | None: ...

class BlockingCollection:
    name: Incomplete
    indexes: Incomplete
    get: Incomplete
    get_with_version: Incomplete
    put: Incomplete
    patch: Incomplete
    delete: Incomplete
    declare: Incomplete
    find: Incomplete
    find_one: Incomplete
    def __init__(self, collection: Collection) -> None: ...

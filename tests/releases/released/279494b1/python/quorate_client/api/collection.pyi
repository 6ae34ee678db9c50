from ..errors import ApiError as ApiError, NotFoundError as NotFoundError, VersionMismatchError as VersionMismatchError
from ..transport.http import Caller as Caller, blocking as blocking, encode as encode
from ..types import DocumentInfo as DocumentInfo, Page as Page
from .resources import Documents as Documents
from _typeshed import Incomplete
from collections.abc import Iterable, Mapping, Sequence, Set as AbstractSet
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, TypeVar
from typing_extensions import TypedDict

@dataclass(frozen=True)
class Prefix:
    text: str
T = TypeVar('T')
Scalar = str | int | float | bool | Decimal | datetime | None
Condition = Scalar | Prefix | Sequence[Scalar] | AbstractSet[Scalar]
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
    put_many: Incomplete
    patch: Incomplete
    json_patch: Incomplete
    delete: Incomplete
    def __init__(self, caller: Caller, name: str, indexes: Indexes = ()) -> None: ...
    async def declare(self, *, drop_others: bool = False) -> CollectionInfo: ...
    def only(self, field: str, /, *others: str) -> Collection: ...
    async def find(self, where: Mapping[str, Condition] | None = None, /, *, order: str | None = None, gt: Bound | None = None, gte: Bound | None = None, lt: Bound | None = None, lte: Bound | None = None, limit: int = 20, starting_after: str | None = None, **equal: Condition) -> Page[DocumentInfo]: ...
    async def find_one(self, where: Mapping[str, Condition] | None = None, /, **query: Any) -> DocumentInfo | None: ...
    async def count(self, where: Mapping[str, Condition] | None = None, /, *, order: str | None = None, gt: Bound | None = None, gte: Bound | None = None, lt: Bound | None = None, lte: Bound | None = None, **equal: Condition) -> int: ...

class BlockingCollection:
    name: Incomplete
    indexes: Incomplete
    get: Incomplete
    get_with_version: Incomplete
    put: Incomplete
    put_many: Incomplete
    patch: Incomplete
    json_patch: Incomplete
    delete: Incomplete
    declare: Incomplete
    find: Incomplete
    find_one: Incomplete
    count: Incomplete
    def __init__(self, collection: Collection) -> None: ...
    def only(self, field: str, /, *others: str) -> BlockingCollection: ...

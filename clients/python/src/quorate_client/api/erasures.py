"""Requests that remove a person. docs/operate/erasure.md says what they reach. Creating one needs the role `admin`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any, Literal, overload
from urllib.parse import quote

from typing_extensions import NotRequired, TypedDict, Unpack

from ..types import Page
from ..values.either import Either
from ..values.spans import time_text
from .modes import Awaits, Blocks, M, Request, Resource, overloaded_request

ROUTE = "/admin/v1/erasures"
PAIRS = {
    "documents": ("collection", "id"),
    "workflows": ("kind", "key"),
    "actors": ("kind", "key"),
    "entities": ("type", "id"),
}
"""The names of the two parts of an item, for each list of pairs."""

ErasureStatus = Literal["running", "waiting", "done"]


class Subject(TypedDict, total=False):
    """The things to erase."""

    customer_id: str
    """Redacts the orders of this customer, and their payments."""
    email: str
    """Redacts the orders that have this e-mail address in any letter case, and their payments."""
    documents: Iterable[tuple[str, str]]
    """Each is a collection and an id."""
    tasks: Iterable[str]
    workflows: Iterable[tuple[str, str]]
    """Each is a kind and a key."""
    actors: Iterable[tuple[str, str]]
    """Each is a kind and a key."""
    entities: Iterable[tuple[str, str]]
    """Each is a type and an id, such as `("payment", "pay_…")`."""
    unshipped: bool
    """Also redacts orders with units left to ship, which lose their addresses. Otherwise the erasure waits for them."""


class AcceptedErasure(TypedDict):
    id: str
    status: ErasureStatus


class WaitingEntity(TypedDict):
    type: str
    id: str
    reason: str


class AffectedEntity(TypedDict):
    type: str
    id: str
    action: Literal["redact", "erase", "wait"]
    reason: NotRequired[str]
    customer_id: NotRequired[str]
    """The customer of an order that was found by `email`."""


class Erasure(TypedDict):
    id: str
    status: ErasureStatus
    redacted: int
    erased: int
    waiting_for: list[WaitingEntity]
    created_at: str
    done_at: str | None
    gone_from_disks_by: str | None
    gone_from_backups_by: str | None


class Erasures(Resource[M]):
    @overload
    def create(
        self: Erasures[Blocks],
        *,
        dry_run: Literal[False] = False,
        idempotency_key: str | None = None,
        **subject: Unpack[Subject],
    ) -> AcceptedErasure: ...
    @overload
    def create(
        self: Erasures[Blocks], *, dry_run: Literal[True], **subject: Unpack[Subject]
    ) -> Page[AffectedEntity]: ...
    @overload
    def create(
        self: Erasures[Awaits],
        *,
        dry_run: Literal[False] = False,
        idempotency_key: str | None = None,
        **subject: Unpack[Subject],
    ) -> Either[AcceptedErasure]: ...
    @overload
    def create(
        self: Erasures[Awaits], *, dry_run: Literal[True], **subject: Unpack[Subject]
    ) -> Either[Page[AffectedEntity]]: ...
    @overloaded_request  # type: ignore[misc] # the decorator gives it the types of the overloads
    async def create(
        self, *, dry_run: bool = False, idempotency_key: str | None = None, **subject: Unpack[Subject]
    ) -> object:
        """Begins an erasure, which cannot be undone. A dry run lists what would go."""
        body = {**members(subject), "dry_run": dry_run}
        return await self._caller.write(object, "POST", ROUTE, body, key=idempotency_key)

    @Request
    async def get(self, erasure_id: str) -> Erasure:
        return await self._caller.read(Erasure, f"{ROUTE}/{quote(erasure_id, safe='')}")

    @Request
    async def list(
        self, *, since: datetime | None = None, limit: int = 20, starting_after: str | None = None
    ) -> Page[Erasure]:
        """Newest first."""
        params = {"since": since and time_text(since), "limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[Erasure], ROUTE, params)


def members(subject: Subject) -> dict[str, object]:
    """The members of the request. The node refuses those that it does not know."""
    body: dict[str, Any] = {name: value for name, value in subject.items() if value is not None}
    for name in body.keys() & {"tasks", *PAIRS}:
        if isinstance(body[name], str | Mapping):
            raise TypeError(f"`{name}` is a list")
        body[name] = [named(name, item) if name in PAIRS else item for item in body[name]]
    return body


def named(member: str, item: object) -> dict[str, object]:
    """An item of a list, given as a pair or as the object that the route takes."""
    if isinstance(item, Mapping):
        return dict(item)
    if not isinstance(item, tuple | list) or len(item) != len(PAIRS[member]):
        raise TypeError(f"each item of `{member}` is a pair: ({', '.join(PAIRS[member])})")
    return dict(zip(PAIRS[member], item, strict=True))

"""The feed of committed changes."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Sequence
from decimal import Decimal
from typing import Any, Literal, cast

from typing_extensions import NotRequired, TypedDict

from ..errors import ApiError
from ..values.spans import Span, seconds, span_text
from .modes import M, Request, Resource, Stream

WAIT = 5.0
"""Time for which a reader waits for a change before it asks again. It notices a frozen node only after that."""

Include = Literal["events", "state"]


class CursorGoneError(ApiError, statuses=(410,)):
    """The cursor has expired, or the feed was reset.

    Go on with its `successors`. If there are none, changes may be missing, so start again with `"snapshot"`.
    """

    @property
    def successors(self) -> dict[int, str]:
        """After a resharding: the cursor for each part that continues this one, which is among them."""
        return {place["part"]: place["cursor"] for place in self.problem.get("successors") or ()}


class FeedEvent(TypedDict):
    sequence: int
    type: str
    data: Any


class Change(TypedDict):
    type: str
    id: str
    """For a document, `collection:id`."""
    change: Literal["snapshot", "updated", "rewritten", "erased"]
    version: int
    at: str
    events: NotRequired[list[FeedEvent]]
    events_missing: NotRequired[bool]
    state: NotRequired[Any]
    """The state when the page was read. It may be newer than `version`."""
    state_version: NotRequired[int | None]
    """`None` if the thing no longer exists."""
    state_missing: NotRequired[bool]
    """The thing exists, but the node cannot deliver its state."""


class FeedPage(TypedDict):
    data: list[Change]
    cursor: str
    """Store it after the changes have taken effect, also if there are none."""
    has_more: bool
    behind_ms: int
    in_snapshot: bool


class FeedPart(TypedDict):
    part: int
    oldest: str | None
    newest: str | None


class FeedInfo(TypedDict):
    types: list[str]
    """Empty if the feed is off."""
    retention: str
    publishable: list[str]
    parts: list[FeedPart]


class Feed(Resource[M]):
    """The changes of the published types. Each part has its own order and its own cursors."""

    @Request
    async def get(self) -> FeedInfo:
        """The published types, and the parts."""
        return await self._caller.read(FeedInfo, "/v1/feed")

    @Request
    async def configure(self, types: Sequence[str], *, retention: Span | None = None) -> FeedInfo:
        """Publishes these types and no others; `[]` turns the feed off. It needs an operator's token."""
        body = {"types": names(types), "retention": None if retention is None else span_text(retention)}
        return await self._caller.write(FeedInfo, "PUT", "/admin/v1/feed", body)

    @Request
    async def page(
        self,
        part: int,
        cursor: str = "oldest",
        *,
        types: Sequence[str] = (),
        include: Sequence[Include] = (),
        limit: int = 100,
        wait: Span = 0,
    ) -> FeedPage:
        """The changes after `cursor`, which is that of a page, `"snapshot"`, `"oldest"` or `"now"`.

        If there are none, it waits for one up to `wait`. Raises `CursorGoneError` if changes may be missing.
        """
        params = {
            "cursor": cursor,
            "types": ",".join(names(types)),
            "include": ",".join(names(include)),
            "limit": str(limit),
            "wait": span_text(wait) if wait else "",
        }
        given = {name: value for name, value in params.items() if value or name == "cursor"}
        answer = await self._caller.request("GET", f"/v1/feed/{part}", params=given, wait=seconds(wait))
        return cast(FeedPage, json.loads(answer.content.decode(), parse_int=_integer))

    @Stream
    async def read(
        self,
        part: int,
        cursor: str = "oldest",
        *,
        types: Sequence[str] = (),
        include: Sequence[Include] = (),
        limit: int = 100,
        wait: Span = WAIT,
        follow: bool = True,
    ) -> AsyncIterator[FeedPage]:
        """One `page` after the other: `async for page in app.feed.read(part, cursor=saved or "snapshot")`.

        It follows the part forever, with an empty page after each `wait` without changes. With `follow=False` it ends
        when it has caught up.
        """
        is_behind = True
        while is_behind or follow:
            page = await self.page(
                part, cursor, types=types, include=include, limit=limit, wait=0 if is_behind else wait
            )
            cursor, is_behind = page["cursor"], page["has_more"]
            yield page


def names(given: Sequence[str]) -> list[str]:
    """A single name is not taken for a sequence of letters."""
    return [given] if isinstance(given, str) else list(given)


def _integer(digits: str) -> int | Decimal:
    """`int` refuses more than 4,300 digits. One such document must not halt the readers of its part."""
    try:
        return int(digits)
    except ValueError:
        return Decimal(digits)

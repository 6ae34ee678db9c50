"""`Output`: the values that the steps of a run emit, as a client reads them."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any, Literal

from ..durable.large import unpacked
from ..durable.types import RunStatus
from ..transport.client import Client
from ..transport.http import Caller, decode, prefer, run_blocking
from ..values.envelopes import each, opened

WAIT_SECONDS = 5.0
"""The wait of one request. It is short, because a node that stops does not end it."""


@dataclass(frozen=True)
class OutputItem:
    cursor: str
    """`run.output(after=cursor)` goes on with the next item."""
    value: Any = None
    type: Literal["output", "retry", "progress", "reset", "truncated", "end"] = "output"
    step: str | None = None
    """The name of the step's entry in the journal."""
    execution: int | None = None
    """It grows when the step runs again. The step's earlier values are void then."""
    status: RunStatus | None = None
    """Of `end`, whose `value` is the result or the error."""


class Output:
    """Loop over it with `async for`, or with `for` in code without an event loop. It ends with the run.

    The worker sends a step's first value at once, and later ones in batches every 100 ms.
    """

    def __init__(self, app: Client, kind: str, path: str, after: str | None, *, events: bool) -> None:
        self._app = app
        self._kind = kind
        self._path = path
        self._after = after
        self._has_events = events

    async def __aiter__(self) -> AsyncIterator[OutputItem]:
        cursor, has_ended = self._after, False
        while not has_ended:
            items, cursor, has_ended = await self._page(self._app.caller, cursor)
            for item in items:
                yield item

    def __iter__(self) -> Iterator[OutputItem]:
        cursor, has_ended = self._after, False
        while not has_ended:
            items, cursor, has_ended = run_blocking(self._page(self._app.sync.caller, cursor))
            yield from items

    async def _page(self, caller: Caller, cursor: str | None) -> tuple[list[OutputItem], str, bool]:
        params, headers = {"starting_after": cursor} if cursor else {}, prefer(WAIT_SECONDS)
        answer = await caller.request(
            "GET", self._path, params=params, headers=headers, wait=WAIT_SECONDS, queue=self._kind
        )
        page = decode(answer.content)
        wanted = [one for one in page["data"] if self._has_events or one["type"] == "output"]
        emitted = [one for one in wanted if one["type"] == "output"]
        values = await each(opened, caller.codec, [one.get("value") for one in emitted])
        for one, value in zip(emitted, values, strict=True):
            one["value"] = value
        return [await _item(caller, one) for one in wanted], page["cursor"], page["ended"]


async def _item(caller: Caller, data: dict[str, Any]) -> OutputItem:
    value = data.get("value") if data["type"] in ("progress", "output") else await unpacked(caller, data.get("value"))
    return OutputItem(data["cursor"], value, data["type"], data.get("step"), data.get("execution"), data.get("status"))

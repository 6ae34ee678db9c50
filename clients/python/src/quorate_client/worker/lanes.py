"""Refuses another number of lanes for a kind that has runs, because its keys would lead to the wrong lanes.

The number of each kind is stored in a document. If there is none, the runs themselves show a change.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import cast

from ..actors.actor_class import ActorDef
from ..app import Quorate
from ..consumer import DECLARATIONS
from ..durable.kinds import Kind, is_kind_name, lane_names
from ..errors import DeclarationError, NotAllowedError, NotFoundError, QuorateError, VersionMismatchError
from . import scopes

log = logging.getLogger("quorate.worker")

RETRY_SECONDS = 1.0


async def check_all(app: Quorate, lanes: Iterable[str]) -> None:
    """Raises `DeclarationError` if the kind of one of these lanes has runs in other lanes."""
    for kind in dict.fromkeys(app.kinds[lane] for lane in lanes):
        await _check(app, kind)


async def check_when_reachable(app: Quorate, lane: str) -> None:
    """Like `check_all`, but it waits for the cluster."""
    while True:
        try:
            return await _check(app, app.kinds[lane])
        except QuorateError as error:
            log.warning("no tasks of `%s` can be leased: %s", lane, error)
            await asyncio.sleep(RETRY_SECONDS)


async def _check(app: Quorate, kind: Kind) -> None:
    document, count = f"{kind.name}@lanes", len(kind.lanes)
    while True:
        try:
            found, version = await app.documents.get_with_version(DECLARATIONS, document)
            before = cast("dict[str, int]", found)["lanes"]
        except (NotFoundError, NotAllowedError):
            before, version = None, 0
        if before == count:
            return
        if before is None:
            await _check_runs(app, kind)
        elif any([await _keys(app, kind, lane) for lane in lane_names(kind.name, before)]):
            raise _refusal(kind, f"it has runs from lanes={before}")
        # Another worker may have started at the same time.
        with contextlib.suppress(VersionMismatchError):
            with contextlib.suppress(NotAllowedError):
                await app.documents.put(DECLARATIONS, document, {"lanes": count}, if_version=version)
            return


async def _check_runs(app: Quorate, kind: Kind) -> None:
    """Looks for runs in the nearest lanes that the kind does not have, and for actors in the wrong lane."""
    allowed = await scopes.of_token(app)
    area = "actors" if isinstance(kind, ActorDef) else "workflows"
    for lane in (kind.name, *lane_names(kind.name, len(kind.lanes) + 1)):
        # The node would refuse a lane outside the scopes, and write that to its audit log.
        if allowed and not any(fnmatchcase(f"{area}:{lane}", scope) for scope in allowed):
            continue
        if lane not in app.kinds:
            stranded = await _keys(app, kind, lane)
        elif lane in kind.lanes and len(kind.lanes) > 1 and isinstance(kind, ActorDef):
            stranded = [key for key in await _keys(app, kind, lane) if kind.lane_of(key) != lane]
        else:
            continue
        if stranded:
            raise _refusal(kind, f"its key `{stranded[0]}` is in `{lane}`")


async def _keys(app: Quorate, kind: Kind, lane: str) -> list[str]:
    """The keys of the newest runs. There are none if the name is too long, or if the token does not cover it."""
    if not is_kind_name(lane):
        return []
    try:
        page = await (app.runs.actors(lane) if isinstance(kind, ActorDef) else app.runs.workflows(kind=lane))
    except NotAllowedError:
        return []
    return [run["key"] for run in page["data"]]


def _refusal(kind: Kind, reason: str) -> DeclarationError:
    advice = "keep the former number, give the kind another name=, or delete its runs"
    return DeclarationError(f"`{kind.name}` cannot have lanes={len(kind.lanes)}, because {reason}; {advice}")

"""Lists of workflows and actors."""

from __future__ import annotations

from ..api.modes import M, Request, Resource
from ..types import Page
from .kinds import path_of
from .types import ActorInfo, RunStatus, WorkflowInfo


class Runs(Resource[M]):
    """Newest first. A kind with lanes has the names `<name>.0`, `<name>.1` and so on."""

    @Request
    async def workflows(
        self,
        *,
        kind: str | None = None,
        status: RunStatus | None = None,
        code_version: int | None = None,
        limit: int = 20,
        starting_after: str | None = None,
    ) -> Page[WorkflowInfo]:
        filters = {"kind": kind, "status": status, "code_version": code_version}
        params = {**filters, "limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[WorkflowInfo], "/v1/workflows", params)

    @Request
    async def actors(
        self,
        kind: str | None = None,
        *,
        status: RunStatus | None = None,
        limit: int = 20,
        starting_after: str | None = None,
    ) -> Page[ActorInfo]:
        path = "/v1/actors" if kind is None else path_of("actors", kind)
        params = {"status": status, "limit": limit, "starting_after": starting_after}
        return await self._caller.read(Page[ActorInfo], path, params)

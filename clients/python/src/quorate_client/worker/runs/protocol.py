"""The requests of the supervisor about runs. Its commits have no number, because the child counts them."""

from __future__ import annotations

import time
from typing import Any

from ...errors import ApiError, ConflictError
from ...transport.http import Caller, decode, encode
from ...transport.long_poll import LongPoll
from ...values.spans import span_text, time_left
from ..leased import Leased
from .commits import LOST, commit_retries, post, shortened, unavailable_error

HAND_BACK_SECONDS = 1.0
"""Pause of a run that this worker cannot execute. A worker with other code may get it then."""


class RunProtocol:
    def __init__(self, caller: Caller, worker: str, lease: float) -> None:
        self._caller = caller
        self._worker = worker
        self._lease_seconds = lease

    async def lease(self, kind: str, *, max_tasks: int, wait: float, poll: LongPoll | None = None) -> list[Leased]:
        """Waits for a first run."""
        until = time.monotonic() + self._lease_seconds
        times = {"wait": span_text(wait), "lease": span_text(self._lease_seconds)}
        content = encode({"kind": kind, "worker": self._worker, "max": min(max_tasks, 1000), **times})
        response = await self._caller.request(
            "POST", "/v1/runs/lease", content=content, wait=wait, queue=kind, poll=poll
        )
        runs = decode(response.content)["runs"]
        return [Leased(run["id"], kind, run, run["attempt"], run["lease_token"], until) for run in runs]

    async def extend(self, run: Leased) -> None:
        """Raises `ConflictError` if the lease is lost."""
        asked_at = time.monotonic()
        if not await self._commit(run, "continue", timeout=max(run.until - asked_at, 1.0)):
            raise ConflictError(409, {"code": "lease-lost", "detail": "the run has ended, or another worker has it"})
        run.until = asked_at + self._lease_seconds

    async def release(self, run: Leased, *, pause: float = 0.0) -> None:
        """The attempt does not count."""
        await self._commit(run, {"release": {"delay": span_text(pause)} if pause else {}})

    async def retry(self, run: Leased, error: str, after: float | None) -> None:
        delay = {} if after is None else {"delay": span_text(time_left(after))}
        limit = {} if run.attempts_max is None else {"attempts_max": run.attempts_max}
        await self._commit(run, {"retry": {"error": shortened(error), **delay, **limit}})

    async def _commit(self, run: Leased, then: Any, timeout: float | None = None) -> bool:
        """False if the lease is over."""
        commit = encode({"id": run.id, "lease_token": run.token, "then": then})
        retries = commit_retries(0.0)
        while True:
            [answer] = await post(self._caller, run.queue, [commit], timeout)
            if answer.get("code") != "overloaded":
                break
            if (pause := retries.pause(unavailable_error(answer), time.monotonic())) is None:
                break
            await self._caller.io.sleep(pause)
        if "code" in answer and answer["code"] not in LOST:
            raise ApiError(503, answer)
        return "code" not in answer

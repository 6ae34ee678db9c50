"""Sends the commits of leased runs. Those of one kind share requests.

A child process sends its commits itself, which saves a hop through the supervisor for each step. The supervisor only
extends and ends the lease, with commits that have no number.
"""

from __future__ import annotations

import asyncio
import time
from typing import Any

from ...errors import ApiError, InvalidRequestError, NotAllowedError, OutcomeUnknownError, UnavailableError
from ...transport.batches import Batches
from ...transport.http import Caller, decode, encode
from ...transport.outcome import Write
from ...transport.overload import OVERLOAD_SECONDS
from ...transport.retries import Retries
from ..leased import OUTAGE_SECONDS, Leased

Answer = dict[str, Any]

OPS_BYTES_MAX = 320 * 1024
"""A commit has at most 512 KiB. The rest is for a state or a result."""

OPS_MAX = 500

ERROR_BYTES_MAX = 8 * 1024
"""Nodes keep this much of an error."""

LOST = frozenset({"lease-lost", "not-found", "journal-full"})
FAULTS = frozenset({"internal", "entity-failed"})
"""These errors may be permanent, so the worker repeats the commit only until the app's timeout."""
REFUSED = frozenset({"conflict", "forbidden", "validation-failed", "payload-too-large", "decision-too-large"})


class LeaseLostError(Exception):
    """The run has ended or is blocked, or another worker has it. The commit was not recorded."""


class RefusedError(Exception):
    """The cluster will never take this commit. The lease goes on."""


class Commits:
    def __init__(self, caller: Caller) -> None:
        self._caller = caller
        self._batches = Batches[Answer](lambda kind, commits: post(caller, kind, commits))

    async def send(self, kind: str, commit: dict[str, Any]) -> Answer:
        """Repeats the commit while its shard is unavailable. The cluster takes each number once."""
        content = encode(commit)
        in_outage, after_fault = commit_retries(OUTAGE_SECONDS), commit_retries(self._caller.timeout)
        with Write(None) as write:
            while True:
                try:
                    answer = await self._batches.add(kind, content)
                except InvalidRequestError as error:
                    raise RefusedError(f"{error.detail} {error.problem.get('errors', '')}".strip()) from error
                except NotAllowedError as error:
                    if error.code not in REFUSED:
                        raise
                    raise RefusedError(error.detail) from error
                if "code" not in answer:
                    return answer
                if answer["code"] in LOST:
                    raise LeaseLostError(f"{answer['code']}: {answer.get('detail')}")
                if answer["code"] in REFUSED:
                    raise RefusedError(answer.get("detail") or answer["code"])
                unavailable = unavailable_error(answer)
                write.failed(unavailable)
                retries = after_fault if answer["code"] in FAULTS else in_outage
                if (pause := retries.pause(unavailable, time.monotonic())) is None:
                    raise unavailable
                await asyncio.sleep(pause)


class Lease:
    """Numbers the commits of one lease."""

    def __init__(self, commits: Commits, run: Leased, code_version: int) -> None:
        self._commits = commits
        self._kind = run.queue
        self._fields = {"id": run.id, "lease_token": run.payload["lease_token"], "code_version": code_version}
        self._number = 1
        self._seen = run.payload["seen"]

    async def commit(self, ops: list[dict[str, Any]], then: Any, **more: Any) -> Answer:
        commit = {**self._fields, "number": self._number, "seen": self._seen, "ops": ops, "then": then, **more}
        answer = await self._commits.send(self._kind, commit)
        self._number += 1
        self._seen = answer["seen"]
        return answer


async def post(caller: Caller, kind: str, commits: list[bytes], timeout: float | None = None) -> list[Answer]:
    content = b'{"commits":[' + b",".join(commits) + b"]}"
    response = await caller.request(
        "POST", "/v1/runs/commit", content=content, timeout=timeout or OUTAGE_SECONDS, queue=kind, holds_lease=True
    )
    answers: list[Answer] = decode(response.content)["results"]
    return answers


def commit_retries(timeout: float) -> Retries:
    """The retries of a commit that is refused inside a successful response."""
    now = time.monotonic()
    return Retries(deadline=now + timeout, nodes=1, overload_deadline=now + OVERLOAD_SECONDS)


def unavailable_error(answer: Answer) -> ApiError:
    """The answer for one commit has no status of its own."""
    if answer["code"] in ("outcome-unknown", "internal"):
        return OutcomeUnknownError(504, answer)
    return UnavailableError(429 if answer["code"] == "overloaded" else 503, answer)


def fitting(ops: list[dict[str, Any]]) -> int:
    """The number of ops that fit into one commit."""
    size = 0
    for count, op in enumerate(ops[:OPS_MAX] if len(ops) > 1 else ()):
        size += len(encode(op))
        if size > OPS_BYTES_MAX and count:
            return count
    return min(len(ops), OPS_MAX)


def shortened(error: str, bytes_max: int = ERROR_BYTES_MAX) -> str:
    """A file name in an error may be invalid Unicode."""
    return error.encode(errors="backslashreplace")[:bytes_max].decode(errors="ignore")

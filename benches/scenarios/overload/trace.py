"""Reads the file of `quorate bench --trace`."""

from pathlib import Path
from typing import Literal, NamedTuple

Outcome = Literal["success", "refused", "unknown", "failed", "not sent"]

# The generator's timer and its other requests cause shorter delays. A longer one shows that it lacked processor time.
LATENESS_MAX_S = 0.02


class Request(NamedTuple):
    """Times are seconds since 1970."""

    due: float
    sent: float
    ended: float
    node: int
    outcome: Outcome
    error: str

    @property
    def is_late(self) -> bool:
        return self.sent - self.due > LATENESS_MAX_S

    @property
    def latency_s(self) -> float:
        """Counts from the planned arrival, unless the generator was late."""
        return self.ended - (self.sent if self.is_late else self.due)


class Trace(NamedTuple):
    requests: list[Request]
    # The tasks that workers completed, and the requests of workers that failed.
    work: list[Request]

    def successes(self) -> list[Request]:
        """A task counts when a worker has completed it."""
        return [one for one in self.work or self.requests if one.outcome == "success"]


def read(path: Path) -> Trace:
    trace = Trace([], [])
    with path.open() as lines:
        next(lines)
        for line in lines:
            kind, due, sent, ended, node, status, error = line.rstrip("\n").split("\t", 6)
            outcome = outcome_of(int(status), error)
            request = Request(int(due) / 1e6, int(sent) / 1e6, int(ended) / 1e6, int(node), outcome, error)
            (trace.requests if kind == "request" else trace.work).append(request)
    return trace


def outcome_of(status: int, error: str) -> Outcome:
    """An order that was accepted but not confirmed in time is unknown, too."""
    if not error:
        return "success"
    if error.startswith(("not sent", "connect: ")):
        return "not sent"
    if status in (429, 503, 507):
        return "refused"
    return "failed" if 400 <= status < 500 else "unknown"

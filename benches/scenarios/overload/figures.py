"""Computes the figures of an overload from its trace."""

import math
from collections import Counter
from dataclasses import dataclass
from typing import NamedTuple

from scenarios.overload.trace import Request, Trace

# The cluster is normal while at least 99 % of the requests of each such period succeed within a second.
NORMAL_PERIOD_S = 0.25
NORMAL_LATENCY_S = 1.0
NORMAL_SHARE = 0.99


class Reading(NamedTuple):
    """The processor time of all nodes at one moment."""

    at: float
    cpu_seconds: float


class Period(NamedTuple):
    first: Reading
    last: Reading

    @property
    def seconds(self) -> float:
        return self.last.at - self.first.at


class Failover(NamedTuple):
    """Lasts from the kill of `node` until the other nodes know a new owner of each of its shards."""

    node: int
    begin: float
    end: float

    def affects(self, request: Request) -> bool:
        return request.ended >= self.begin and (request.node == self.node or request.sent <= self.end)


@dataclass(frozen=True)
class Goodput:
    """The successes of a period."""

    per_second: float
    per_cpu_second: float

    @staticmethod
    def of(trace: Trace, periods: list[Period]) -> "Goodput":
        ends = [one.ended for one in trace.successes()]
        count = sum(first.at <= end < last.at for first, last in periods for end in ends)
        cpu_seconds = sum(last.cpu_seconds - first.cpu_seconds for first, last in periods)
        return Goodput(count / sum(period.seconds for period in periods), count / cpu_seconds)

    def __str__(self) -> str:
        return f"{self.per_second:,.0f}/s, {self.per_cpu_second:,.0f} per processor second"


@dataclass(frozen=True)
class Answers:
    """The outcomes of the requests that were due in an overload, without those that a failover affected."""

    sent: int
    refused: int
    unknown: int
    # Requests that the generator sent late.
    late: int
    admitted_p99_s: float | None
    refused_p99_s: float | None
    errors: dict[str, int]

    @staticmethod
    def of(requests: list[Request]) -> "Answers":
        sent = [one for one in requests if one.outcome != "not sent"]
        return Answers(
            sent=len(sent),
            refused=sum(one.outcome == "refused" for one in sent),
            unknown=sum(one.outcome == "unknown" for one in sent),
            late=sum(one.is_late for one in sent),
            admitted_p99_s=p99([one.latency_s for one in sent if one.outcome != "refused"]),
            refused_p99_s=p99([one.latency_s for one in sent if one.outcome == "refused"]),
            errors=errors(requests),
        )

    def share(self, count: int) -> float:
        return count / max(self.sent, 1)


@dataclass(frozen=True)
class Overload:
    load: str
    factor: float
    capacity: Goodput
    offered_per_second: float
    goodput: Goodput
    answers: Answers
    # None if the cluster was not back to normal when the load ended.
    recovery_s: float | None
    memory_mib: float
    elections: int
    owner_changes: int
    worker_errors: dict[str, int]
    failover_s: float | None
    failover_outcomes: dict[str, int]

    @property
    def name(self) -> str:
        return f"{self.load} × {self.factor:g}"


def share_of_best(overload: Overload, overloads: list[Overload]) -> float:
    """Compares the successes per processor second with the highest that any measurement of that load has seen."""
    rates = [one.goodput.per_cpu_second for one in overloads if one.load == overload.load]
    best = max(overload.capacity.per_cpu_second, *rates)
    return overload.goodput.per_cpu_second / best


def recovery_s(requests: list[Request], overload_end: float, calm_seconds: float) -> float | None:
    """The time from the end of the overload until the cluster is normal, and stays so for at least a second."""
    periods: dict[int, list[bool]] = {}
    for one in requests:
        # A request that the generator dropped by its own fault says nothing about the cluster.
        if one.due >= overload_end and not one.error.endswith("generator was late"):
            is_normal = one.outcome == "success" and one.latency_s < NORMAL_LATENCY_S
            periods.setdefault(int((one.due - overload_end) / NORMAL_PERIOD_S), []).append(is_normal)
    abnormal = [number for number, results in periods.items() if sum(results) < NORMAL_SHARE * len(results)]
    seconds = (max(abnormal, default=-1) + 1) * NORMAL_PERIOD_S
    return seconds if periods and seconds <= calm_seconds - 1 else None


def errors(requests: list[Request]) -> dict[str, int]:
    return dict(Counter(one.error for one in requests if one.error).most_common())


def p99(values: list[float]) -> float | None:
    return sorted(values)[math.ceil(0.99 * len(values)) - 1] if values else None

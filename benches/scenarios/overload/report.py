"""The tables of figures and goals."""

from collections.abc import Callable
from typing import NamedTuple

from scenarios.overload.figures import Overload, share_of_best

RATE_RATIO_MIN = 0.95
# An overload that offered less than this share of its plan does not show that a goal is met.
OFFERED_SHARE_MIN = 0.9
COLUMNS = [
    "overload",
    "offered/s",
    "× capacity",
    "successes/s",
    "against the best",
    "refused",
    "unknown",
    "p99 admitted",
    "p99 refused",
    "back to normal",
    "memory",
    "elections",
    "owner changes",
]


class Goal(NamedTuple):
    text: str
    judged: int
    # The names of the overloads that missed it.
    missed: list[str]


def goals(overloads: list[Overload], memory_max_mib: int | None) -> list[Goal]:
    def goal(text: str, is_met: Callable[[Overload], bool], among: list[Overload] = overloads) -> Goal:
        return Goal(text, len(among), [one.name for one in among if not is_met(one)])

    return [
        goal(
            "the generator offers 90 % of the planned rate",
            lambda one: one.offered_per_second >= OFFERED_SHARE_MIN * one.factor * one.capacity.per_second,
        ),
        goal(
            "0.8 of the best, up to twice the capacity",
            lambda one: share_of_best(one, overloads) >= 0.8,
            [one for one in overloads if one.factor <= 2],
        ),
        goal(
            "0.6 of the best, up to five times the capacity",
            lambda one: share_of_best(one, overloads) >= 0.6,
            [one for one in overloads if 2 < one.factor <= 5],
        ),
        goal("under 0.1 % unknown outcomes", lambda one: one.answers.share(one.answers.unknown) < 0.001),
        goal(
            "99th percentile of admitted requests under 1 s",
            lambda one: one.answers.admitted_p99_s is not None and one.answers.admitted_p99_s < 1,
        ),
        goal("back to normal within 2 s", lambda one: one.recovery_s is not None and one.recovery_s <= 2),
        goal(
            "memory within `node.memory_max`, if --memory-max sets it",
            lambda one: one.memory_mib <= (memory_max_mib or 0),
            overloads if memory_max_mib else [],
        ),
        goal("no election", lambda one: one.elections == 0),
        goal(
            "no task loses an attempt",
            lambda one: "repeated attempt" not in one.worker_errors,
            [one for one in overloads if one.load == "tasks" and one.failover_s is None],
        ),
    ]


def goals_table(judged: list[Goal]) -> str:
    def verdict(goal: Goal) -> str:
        if goal.missed:
            return f"MISSED: {', '.join(goal.missed)}"
        return "met" if goal.judged else "not judged"

    return markdown(["goal", "result"], [[goal.text, verdict(goal)] for goal in judged])


def table(overloads: list[Overload]) -> str:
    return markdown(COLUMNS, [row(one, share_of_best(one, overloads)) for one in overloads])


def summary(overload: Overload) -> str:
    lines = [f"{overload.name}: offered {overload.offered_per_second:,.0f}/s; succeeded {overload.goodput}"]
    if overload.answers.errors:
        lines.append(f"errors: {counts(overload.answers.errors)}")
    if overload.answers.late:
        lines.append(f"the generator sent {overload.answers.share(overload.answers.late):.1%} of the requests late")
    if overload.worker_errors:
        lines.append(f"errors of workers: {counts(overload.worker_errors)}")
    if overload.failover_s is not None:
        lines.append(f"failover of {overload.failover_s:.2f} s, counted apart: {counts(overload.failover_outcomes)}")
    return "\n    ".join(lines)


def row(overload: Overload, share: float) -> list[str]:
    answers = overload.answers
    return [
        overload.name,
        f"{overload.offered_per_second:,.0f}",
        f"{overload.offered_per_second / overload.capacity.per_second:.2f}",
        f"{overload.goodput.per_second:,.0f}",
        f"{share:.2f}",
        f"{answers.share(answers.refused):.1%}",
        f"{answers.share(answers.unknown):.2%}",
        milliseconds(answers.admitted_p99_s),
        milliseconds(answers.refused_p99_s),
        "not seen" if overload.recovery_s is None else f"{overload.recovery_s:.2f} s",
        f"{overload.memory_mib:.0f} MiB",
        str(overload.elections),
        str(overload.owner_changes),
    ]


def milliseconds(seconds: float | None) -> str:
    return "" if seconds is None else f"{seconds * 1000:,.0f} ms"


def counts(by_name: dict[str, int]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in by_name.items())


def markdown(head: list[str], rows: list[list[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(head, *rows, strict=True)]
    lines = [head, ["-" * width for width in widths], *rows]
    return "".join(f"| {' | '.join(map(str.ljust, line, widths))} |\n" for line in lines)

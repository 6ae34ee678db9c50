"""Decides whether the calls to a list that only grows are linearizable.

Each value is appended once, so the last read fixes the order of all appends, and with it the place of every call. The
history is linearizable if each answer fits that order, and no call is placed before one that had ended when it began.
"""

import math
from dataclasses import dataclass


@dataclass(frozen=True)
class Append:
    began: float
    ended: float
    value: int
    length: int | None
    """The answer: the length of the list with the value. `None` if no answer came; it may then take effect later."""


@dataclass(frozen=True)
class Read:
    began: float
    ended: float
    values: list[int]


def violations(calls: list[Append | Read], last: list[int]) -> list[str]:
    """`last` is the list as it was read after all calls."""
    places = {value: place for place, value in enumerate(last, start=1)}
    appended = {call.value for call in calls if isinstance(call, Append)}
    found = [f"{value} is in the list, but nobody appended it" for value in places.keys() - appended]
    found += [f"{value} took effect twice" for place, value in enumerate(last, start=1) if places[value] != place]
    placed = []
    for call in calls:
        if isinstance(call, Read):
            if call.values != last[: len(call.values)]:
                found.append(f"a read of {len(call.values)} values is no beginning of the list")
            placed.append((len(call.values) + 0.5, call.began, call.ended))
        elif call.value in places:
            if call.length not in (None, places[call.value]):
                found.append(f"{call.value} was acknowledged at {call.length}, but is at {places[call.value]}")
            placed.append((places[call.value], call.began, math.inf if call.length is None else call.ended))
        elif call.length is not None:
            found.append(f"{call.value} was acknowledged, but is lost")
    return found + against_real_time(placed)


def against_real_time(placed: list[tuple[float, float, float]]) -> list[str]:
    """Takes the place, the beginning and the end of each call. Reads of one place are sorted by their beginnings."""
    found, latest_beginning = [], -math.inf
    for place, began, ended in sorted(placed):
        if ended < latest_beginning:
            found.append(f"the call at {place} had ended before one at an earlier place began")
        latest_beginning = max(latest_beginning, began)
    return found

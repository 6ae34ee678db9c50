"""The figures of all systems, and HTTP load from wrk."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from harness.processes import output

HERE = Path(__file__).parent
# A kind of work, and the number of clients.
Load = tuple[str, int]
# This ending marks work that is paced at half of the highest rate that the system has reached for it in this round.
AT_HALF = " at half rate"
WARMUP_SECONDS = 1


@dataclass(frozen=True)
class Figure:
    """One measurement: `work` per second with so many clients at a time."""

    system: str
    work: str
    clients: int
    per_second: float
    p50_ms: float | None = None
    p99_ms: float | None = None
    checkpoints: int | None = None
    merges: int | None = None


def order_loads(loads: list[Load], seconds: int, bench: Callable[[str, int, int, int], Figure]) -> Iterator[Figure]:
    """Runs the closed loops, and then the paced loads. `bench` takes work, clients, seconds, and a rate or 0."""
    figures = []
    # A lone client goes first, so that it meets no merges or vacuums of the other loads. It needs less time, too.
    for work, clients in sorted(loads, key=lambda load: (load[0] != "checkout", load)):
        if not work.endswith(AT_HALF):
            figures.append(bench(work, clients, max(1, seconds // 2) if clients == 1 else seconds, 0))
            yield figures[-1]
    for paced in sorted({work for work, _ in loads if work.endswith(AT_HALF)}):
        candidates = [one for one in figures if one.work + AT_HALF == paced and (paced, one.clients) in loads]
        best = max(candidates, key=lambda one: one.per_second)
        yield replace(bench(best.work, best.clients, seconds, max(1, round(best.per_second / 2))), work=paced)


def wrk(system: str, work: str, clients: int, seconds: int, url: str, script: Path, **env: str) -> Figure:
    """Closed-loop HTTP load. Raises if a request failed."""
    text = output(
        "wrk",
        f"-t{min(2, clients)}",
        f"-c{clients}",
        f"-d{seconds}s",
        "--timeout",
        "30s",
        "--latency",
        "-s",
        script,
        url,
        env=env,
    )
    if any(sign in text for sign in ("Non-2xx", "Socket errors", "Unexpected answer")):
        raise RuntimeError(f"{system}, {work}: requests failed\n{text}")
    rate = re.search(r"Requests/sec:\s+([\d.]+)", text)
    if float(rate[1]) == 0:
        raise RuntimeError(f"{system}, {work}: no request was answered\n{text}")
    return Figure(system, work, clients, float(rate[1]), latency_ms(text, "50%"), latency_ms(text, "99%"))


def latency_ms(text: str, percentile: str) -> float:
    value, unit = re.search(rf"{percentile}\s+([\d.]+)(us|ms|s|m)\b", text).groups()
    return float(value) * {"us": 0.001, "ms": 1, "s": 1000, "m": 60_000}[unit]

"""The figures of all systems, and HTTP load from wrk."""

import re
from dataclasses import dataclass
from pathlib import Path

from harness.processes import output

HERE = Path(__file__).parent
# A kind of work, and the number of clients.
Load = tuple[str, int]


@dataclass(frozen=True)
class Figure:
    """One measurement: `work` per second with so many clients at a time."""

    system: str
    work: str
    clients: int
    per_second: float
    p50_ms: float | None = None
    p99_ms: float | None = None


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

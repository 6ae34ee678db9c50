"""The counters of a node's process, from Linux and from its metrics."""

import os
import re
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

ORDERS = r'quorate_http_requests_total\{(?=[^}]*route="/v1/orders")(?=[^}]*status="201")[^}]*\}'
ENTRIES = r"quorate_proposals_total(?:\{[^}]*\})?"


@dataclass(frozen=True)
class Rates:
    """The use of one node, per second."""

    cores: float
    switches: float
    orders: float
    entries: float


@dataclass(frozen=True)
class Counters:
    """The counters of one node at one moment."""

    at: float
    cpu_seconds: float
    switches_by_thread: dict[str, int]
    orders: float
    entries: float

    @staticmethod
    def read(pid: int, url: str) -> "Counters":
        with build_opener(ProxyHandler({})).open(f"{url}/metrics", timeout=30) as answer:
            metrics = answer.read().decode()
        at = time.monotonic()
        return Counters(at, cpu_seconds(pid), switches_by_thread(pid), total(ORDERS, metrics), total(ENTRIES, metrics))

    def since(self, before: "Counters") -> Rates:
        """The context switches of a thread that has ended meanwhile are lost."""
        seconds = self.at - before.at
        switches = sum(now - before.switches_by_thread.get(id, 0) for id, now in self.switches_by_thread.items())
        return Rates(
            cores=(self.cpu_seconds - before.cpu_seconds) / seconds,
            switches=switches / seconds,
            orders=(self.orders - before.orders) / seconds,
            entries=(self.entries - before.entries) / seconds,
        )


def cpu_seconds(pid: int) -> float:
    """The processor time of a process. /proc has it only in steps of 10 ms, which is too coarse for an idle node."""
    clock = (~pid << 3) | 2  # as clock_getcpuclockid(3) computes it; Python lacks that function
    return time.clock_gettime(clock)


def other_cores(pids: list[int], seconds: float) -> float:
    """Waits for so many seconds. Returns the cores that were busy with anything but these processes meanwhile."""

    def used() -> float:
        user, nice, system, _, _, irq, softirq, steal = map(int, Path("/proc/stat").read_text().split()[1:9])
        busy = (user + nice + system + irq + softirq + steal) / os.sysconf("SC_CLK_TCK")
        return busy - sum(map(cpu_seconds, pids))

    before = used()
    time.sleep(seconds)
    return max(0.0, (used() - before) / seconds)


def switches_by_thread(pid: int) -> dict[str, int]:
    counts = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            found = re.findall(r"voluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text())
            counts[thread.name] = sum(map(int, found))
    return counts


def total(series: str, metrics: str) -> float:
    return sum(map(float, re.findall(rf"^{series} (\S+)$", metrics, re.MULTILINE)))

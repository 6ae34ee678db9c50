"""The processor time, log entries and memory that a cluster needs for a load."""

import re
import time
from dataclasses import dataclass
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from harness.nodes import Nodes
from scenarios.scale.usage import ENTRIES, ORDERS, cpu_seconds, total

READS = r'quorate_http_requests_total\{(?=.*route="/v1/orders/\{\w+\}")(?=.*status="200").*\}'


@dataclass(frozen=True)
class Totals:
    """Sums over all nodes at one moment. Processor time includes the kernel's."""

    at: float
    cpu_seconds: float
    entries: float
    requests: float

    @staticmethod
    def read(nodes: Nodes, requests: str = ORDERS) -> "Totals":
        """`requests` is a pattern for the series that count the load's requests."""
        metrics = ""
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=nodes.tls))
        for node in range(nodes.count):
            with opener.open(f"{nodes.url(node)}/metrics", timeout=30) as answer:
                metrics += answer.read().decode()
        used = sum(cpu_seconds(process.pid) for process in nodes.processes)
        return Totals(time.monotonic(), used, total(ENTRIES, metrics), total(requests, metrics))


@dataclass(frozen=True)
class Cost:
    """Processor time and entries are those of one operation. Memory is the peak of the largest node."""

    cpu_ms: float
    entries: float
    per_second: float
    memory_mib: float

    @staticmethod
    def between(nodes: Nodes, first: Totals, last: Totals, operations: float) -> "Cost":
        return Cost(
            cpu_ms=(last.cpu_seconds - first.cpu_seconds) * 1000 / operations,
            entries=(last.entries - first.entries) / operations,
            per_second=operations / (last.at - first.at),
            memory_mib=max(peak_memory_mib(process.pid) for process in nodes.processes),
        )

    def __str__(self) -> str:
        return f"{self.cpu_ms:.3f} ms, {self.entries:.3f} entries, {self.per_second:,.0f}/s, {self.memory_mib:.0f} MiB"


def peak_memory_mib(pid: int) -> float:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024

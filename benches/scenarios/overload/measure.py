"""Runs one closed loop or one overload, each on three new nodes."""

import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, build_opener

from harness.nodes import Nodes, ready_nodes
from harness.waiting import wait_until
from scenarios.overload import figures, trace
from scenarios.overload.figures import Answers, Failover, Goodput, Overload, Period, Reading
from scenarios.scale.usage import cpu_seconds, total
from support.cost import peak_memory_mib

LOADS = {
    "orders": ["--workload", "checkout"],
    "tasks": ["--workload", "task"],
    "documents": ["--workload", "document"],
    "baskets": ["--workload", "basket", "--lines", "5"],
}
CLIENTS = 256
# To each node. All of them together stay below the default of `http.connections_max`.
CONNECTIONS_MAX = 3000
WAIT_SECONDS = 10
WARMUP_SECONDS = 1
CAPACITY_SECONDS = 4
# The load before and after an overload, as a share of the capacity.
CALM_SHARE = 0.25
CALM_SECONDS = 4


@dataclass(frozen=True)
class Plan:
    binary: Path
    generator: Path
    seconds: int
    nice: int
    memory_max_mib: int | None
    kills: bool

    @property
    def connections_max(self) -> int:
        """A node derives its limit from `node.memory_max`. A few connections stay free for workers and measurements."""
        if self.memory_max_mib is None:
            return CONNECTIONS_MAX
        return min(CONNECTIONS_MAX, (self.memory_max_mib - 64) * 4 - 16)


class Cluster:
    """Three nodes and their load. A killed node keeps its last processor time and memory."""

    def __init__(self, plan: Plan, nodes: Nodes) -> None:
        self.plan = plan
        self.nodes = nodes
        self.alive = list(range(nodes.count))
        self.ids = {one["name"]: one["node"] for one in nodes.call(0, "GET", "/admin/v1/members")[1]["data"]}
        self.cpu_seconds = [0.0] * nodes.count
        self.killed_memory_mib = 0.0
        self.trace_file: Path = nodes.folder / "trace.tsv"

    def start_load(self, load: str, *options: str) -> float:
        """Returns the time at which the first request was due, to within a few milliseconds."""
        urls = ",".join(self.nodes.url(node) for node in self.alive)
        command = ["bench", "--url", urls, *LOADS[load], "--wait", str(WAIT_SECONDS), "--trace", str(self.trace_file)]
        self.generator = self.nodes.start("bench", self.plan.generator, *command, *options)

        def has_begun() -> bool:
            return self.trace_file.exists() and self.trace_file.stat().st_size > 0

        wait_until("the load begins", lambda: has_begun() or self.generator.poll() is not None, pause=0.005)
        if not has_begun():
            raise self.load_error()
        return time.time()

    def finish_load(self) -> trace.Trace:
        self.generator.wait(timeout=120)
        if self.generator.returncode != 0:
            raise self.load_error()
        return trace.read(self.trace_file)

    def load_error(self) -> RuntimeError:
        return RuntimeError(f"the load failed:\n{(self.nodes.folder / 'bench.log').read_text()[-2000:]}")

    def reading_at(self, moment: float) -> Reading:
        time.sleep(max(0.0, moment - time.time()))
        for node in self.alive:
            self.cpu_seconds[node] = cpu_seconds(self.nodes.processes[node].pid)
        return Reading(time.time(), sum(self.cpu_seconds))

    def memory_mib(self) -> float:
        peaks: list[float] = [peak_memory_mib(self.nodes.processes[node].pid) for node in self.alive]
        return max(self.killed_memory_mib, *peaks)

    def shards(self, node: int) -> list[Any]:
        status, page = self.nodes.call(node, "GET", "/admin/v1/shards", timeout=30)
        if status != 200:
            raise RuntimeError(f"n{node + 1} did not list its shards: {page}")
        return list(page["data"])

    def terms(self) -> Counter[int]:
        """The highest Raft term of each shard. Each election raises it, also one that nobody wins."""
        highest: Counter[int] = Counter()
        for node in self.alive:
            highest |= Counter({shard["shard"]: shard["term"] for shard in self.shards(node)})
        return highest

    def owner_changes(self) -> Counter[int]:
        """The number of times that each node became an owner."""
        changes: Counter[int] = Counter()
        for node in self.alive:
            with build_opener(ProxyHandler({})).open(f"{self.nodes.url(node)}/metrics", timeout=30) as answer:
                changes[node] = int(total("quorate_owner_changes_total", answer.read().decode()))
        return changes

    def owned_by(self, owner: int) -> set[int]:
        return {shard["shard"] for shard in self.shards(owner) if shard["owner"] == self.ids[f"n{owner + 1}"]}

    def fail_over(self, victim: int) -> Failover:
        self.killed_memory_mib = peak_memory_mib(self.nodes.processes[victim].pid)
        self.alive.remove(victim)
        begin = time.time()
        self.nodes.end_node(victim)
        missing = (None, self.ids[f"n{victim + 1}"])
        wait_until(
            "each shard has a new owner",
            lambda: not any(shard["owner"] in missing for node in self.alive for shard in self.shards(node)),
            pause=0.05,
            ignored=(OSError, RuntimeError),
        )
        return Failover(victim, begin, time.time())


def capacity(plan: Plan, load: str, seconds: int = CAPACITY_SECONDS) -> Goodput:
    """The successes of a closed loop. Refused requests do not count."""
    with new_cluster(plan) as cluster:
        duration = ["--warmup", f"{WARMUP_SECONDS}s", "--duration", f"{seconds}s"]
        begin = cluster.start_load(load, "--concurrency", str(CLIENTS), *duration) + WARMUP_SECONDS
        period = Period(cluster.reading_at(begin), cluster.reading_at(begin + seconds))
        goodput = Goodput.of(cluster.finish_load(), [period])
        if goodput.per_second == 0:
            raise cluster.load_error()
        return goodput


def overload(plan: Plan, load: str, highest: Goodput, factor: float) -> Overload:
    calm = max(1, round(highest.per_second * CALM_SHARE))
    rate = max(1, round(highest.per_second * factor))
    arrivals = f"{calm}:{WARMUP_SECONDS}s,{rate}:{plan.seconds}s,{calm}:{CALM_SECONDS}s"
    with new_cluster(plan) as cluster:
        connections = plan.connections_max * len(cluster.alive)
        begin = cluster.start_load(load, "--concurrency", str(connections), "--arrivals", arrivals) + WARMUP_SECONDS
        terms = cluster.terms()
        changes = cluster.owner_changes()
        periods, failover, moved = watch(cluster, begin)
        traced = cluster.finish_load()
        elections = sum(count for shard, count in (cluster.terms() - terms).items() if shard not in moved)
        owner_changes = max(0, (cluster.owner_changes() - changes).total() - len(moved))
        memory_mib = cluster.memory_mib()

    def unaffected(requests: list[trace.Request]) -> list[trace.Request]:
        return [one for one in requests if not (failover and failover.affects(one))]

    begin = min(one.due for one in traced.requests) + WARMUP_SECONDS
    end = begin + plan.seconds
    due = [one for one in traced.requests if begin <= one.due < end]
    # The generator probes a killed node until the end, and those requests say nothing about the others.
    others = [one for one in traced.requests if not (failover and one.node == failover.node)]
    return Overload(
        load=load,
        factor=factor,
        capacity=highest,
        offered_per_second=sum(one.outcome != "not sent" for one in due) / plan.seconds,
        goodput=Goodput.of(traced, periods),
        answers=Answers.of(unaffected(due)),
        recovery_s=figures.recovery_s(others, end, CALM_SECONDS),
        memory_mib=memory_mib,
        elections=elections,
        owner_changes=owner_changes,
        worker_errors=figures.errors(unaffected(traced.work)),
        failover_s=failover.end - failover.begin if failover else None,
        failover_outcomes=dict(Counter(one.outcome for one in due if failover and failover.affects(one))),
    )


def watch(cluster: Cluster, begin: float) -> tuple[list[Period], Failover | None, set[int]]:
    """Waits until the overload ends. Returns its periods without the failover, and the shards of the killed node."""
    end = begin + cluster.plan.seconds
    first = cluster.reading_at(begin)
    if not cluster.plan.kills:
        return [Period(first, cluster.reading_at(end))], None, set()
    cluster.reading_at((begin + end) / 2)
    victim = max(cluster.alive, key=lambda node: cluster.cpu_seconds[node])
    moved = cluster.owned_by(victim)
    periods = [Period(first, cluster.reading_at(0))]
    failover = cluster.fail_over(victim)
    if failover.end < end:
        periods.append(Period(cluster.reading_at(failover.end), cluster.reading_at(end)))
    return periods, failover, moved


@contextmanager
def new_cluster(plan: Plan) -> Iterator[Cluster]:
    settings = [f"node.memory_max={plan.memory_max_mib}MiB"] if plan.memory_max_mib else []
    with ready_nodes(plan.binary, settings) as nodes:
        for process in nodes.processes:
            lower_priority(process.pid, plan.nice)
        yield Cluster(plan, nodes)
        # An overloaded node would take long to finish its backlog.
        for node in range(nodes.count):
            nodes.end_node(node)


def lower_priority(pid: int, nice: int) -> None:
    """Real clients do not wait for the nodes' processors. Later threads inherit the priority."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, int(thread.name), min(19, os.getpriority(os.PRIO_PROCESS, 0) + nice))

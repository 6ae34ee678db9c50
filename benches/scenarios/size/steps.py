"""The steps of the benchmark at one size. All but the restore share one cluster."""

import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path

from harness.waiting import retry_until
from scenarios.size import figures
from scenarios.size.cluster import MIB, STALL_SECONDS, Cluster, new_cluster, written_bytes
from scenarios.size.loads import DOCUMENTS, confirm_orders, write_documents

REPLACED = 2
SHARDS_AFTER_MOVE = 6
FAILURES = (OSError, HTTPException, RuntimeError, ValueError, KeyError)


@dataclass
class Run:
    name: str
    orders: int
    documents: int
    overwrites: int
    idle_seconds: float
    folder: Path
    found: dict[str, float] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    # The smallest state that a node has had with all data. A replaced node has no overwritten rows.
    live_bytes: float = float("inf")

    @property
    def backup_file(self) -> Path:
        return self.folder / "backup.qb"

    def measure(self, binary: Path, settings: list[str]) -> None:
        first = [self.load_documents, self.load_orders, self.replace, self.overwrite, self.idle, self.backup, self.move]
        # The first cluster is deleted before the restore, to save disk space.
        for steps in (first, [self.restore]):
            try:
                with new_cluster(binary, settings, self.folder) as cluster:
                    for step in steps:
                        self.attempt(step, cluster)
            except FAILURES as error:
                self.fail("the start of a cluster", error)
        self.backup_file.unlink(missing_ok=True)

    def attempt(self, step: Callable[[Cluster], None], cluster: Cluster) -> None:
        name, began = step.__name__.replace("_", " "), time.monotonic()
        try:
            cluster.begin_step()
            step(cluster)
        except FAILURES as error:
            self.fail(name, error)
        with suppress(*FAILURES):
            peak = cluster.peak_memory_mib()
            self.found[figures.MEMORY] = max(peak, self.found.get(figures.MEMORY, 0))
            print(f"{self.name}: {name} took {time.monotonic() - began:.0f} s, and at most {peak:.0f} MiB", flush=True)

    def fail(self, name: str, error: Exception) -> None:
        self.failures.append(f"{self.name}: {name}")
        print(f"{self.name}: {name} FAILED: {error}", flush=True)

    def note(self, figure: str, value: float) -> None:
        self.found[figure] = value
        print(f"{self.name}: {figure}: {figures.number(value)}", flush=True)

    def load_documents(self, cluster: Cluster) -> None:
        write_documents(cluster, self.documents)
        self.note(figures.DOCUMENT, cluster.settle() * 1000 / self.documents)

    def load_orders(self, cluster: Cluster) -> None:
        orders = confirm_orders(cluster, self.orders)
        self.note(figures.ORDER, cluster.settle() * 1000 / orders)
        self.note(figures.ORDERS, orders)

    def replace(self, cluster: Cluster) -> None:
        nodes = cluster.nodes
        self.live_bytes = min(map(cluster.state_bytes, range(nodes.count)))
        applied = [shard["applied_index"] for shard in nodes.shards(0)]
        nodes.end_node(REPLACED)
        shutil.rmtree(cluster.directory(REPLACED))
        nodes.settings.append("--replace")
        nodes.start_node(REPLACED)
        nodes.settings.pop()
        pid = cluster.pids()[REPLACED]

        def has_caught_up() -> bool:
            with suppress(*FAILURES):
                shards = zip(nodes.shards(REPLACED), applied, strict=True)
                is_filled = all((shard["applied_index"] or 0) >= index for shard, index in shards)
                return is_filled and nodes.call(REPLACED, "GET", "/readyz")[0] == 200
            return False

        cluster.wait("the new node has all shards", has_caught_up, lambda: written_bytes(pid) // (16 * MIB))
        self.note(figures.REPLACEMENT, cluster.settle())
        state = cluster.state_bytes(REPLACED)
        self.live_bytes = min(self.live_bytes, state)
        self.note(figures.WRITTEN, written_bytes(pid) / state)

    def overwrite(self, cluster: Cluster) -> None:
        nodes = range(cluster.nodes.count)
        peaks = {figures.STATE: 0, figures.DISK: 0}

        def sample() -> None:
            peaks[figures.STATE] = max(peaks[figures.STATE], *map(cluster.state_bytes, nodes))
            peaks[figures.DISK] = max(peaks[figures.DISK], *map(cluster.disk_bytes, nodes))

        self.note(figures.LIVE, self.live_bytes / MIB)
        try:
            for _ in range(self.overwrites):
                write_documents(cluster, self.documents, sample)
            self.note(figures.OVERWRITE, cluster.settle(sample) * 1000 / (self.overwrites * self.documents))
        finally:
            for figure, peak in peaks.items():
                self.note(figure, peak / self.live_bytes)

    def idle(self, cluster: Cluster) -> None:
        time.sleep(self.idle_seconds)
        self.note(figures.IDLE, 100 * max(cluster.cpu_seconds_by_node()) / self.idle_seconds)

    def backup(self, cluster: Cluster) -> None:
        cluster.run("backup", self.backup_file, "--timeout", f"{STALL_SECONDS}s")
        self.note(figures.BACKUP, sum(cluster.cpu_seconds_by_node()))

    def move(self, cluster: Cluster) -> None:
        cluster.run("grow", "--shards", str(SHARDS_AFTER_MOVE), "--timeout", "60s")
        self.note(figures.MOVE, cluster.settle())
        self.check_documents(cluster)

    def restore(self, cluster: Cluster) -> None:
        cluster.run("restore", self.backup_file, "--timeout", f"{STALL_SECONDS}s")
        self.note(figures.RESTORE, cluster.settle())
        self.check_documents(cluster)

    def check_documents(self, cluster: Cluster) -> None:
        retry_until(
            f"the cluster has {self.documents:,} documents",
            lambda: cluster.nodes.call(0, "GET", f"{DOCUMENTS}?count=true")[1] == {"count": self.documents},
        )

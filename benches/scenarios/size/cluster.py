"""Three nodes, their use of processor, memory and disk, and waits that last while they make progress."""

import os
import re
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.nodes import Nodes
from scenarios.scale.usage import cpu_seconds
from support.cost import peak_memory_mib

MIB = 1 << 20
# A wait fails after so many seconds without progress.
STALL_SECONDS = 600
POLL_SECONDS = 0.2
# The nodes have settled when they write less than QUIET_BYTES in QUIET_SECONDS.
QUIET_SECONDS, QUIET_BYTES = 3, MIB


class Cluster:
    """Each figure counts from the last call of `begin_step`."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.cpu_before: dict[int, float] = {}

    def begin_step(self) -> None:
        """Also starts the nodes that have ended in an earlier step."""
        for node, process in enumerate(self.nodes.processes):
            if process.poll() is not None:
                self.nodes.start_node(node)
                self.nodes.ready(node)
        for pid in self.pids():
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak of the memory
        self.cpu_before = {pid: cpu_seconds(pid) for pid in self.pids()}

    def pids(self) -> list[int]:
        for node, process in enumerate(self.nodes.processes):
            if process.poll() is not None:
                raise RuntimeError(f"n{node + 1} has ended with {process.returncode}:\n{self.log(f'n{node + 1}')}")
        return [process.pid for process in self.nodes.processes]

    def cpu_seconds_by_node(self) -> list[float]:
        return [cpu_seconds(pid) - self.cpu_before.get(pid, 0) for pid in self.pids()]

    def peak_memory_mib(self) -> float:
        return float(max(map(peak_memory_mib, self.pids())))

    def directory(self, node: int) -> Path:
        return Path(self.nodes.folder / f"n{node + 1}")

    def state_bytes(self, node: int) -> int:
        """The size of the state files, with the deleted ones that the node keeps open."""
        return file_bytes(self.directory(node) / "runs", self.pids()[node])

    def disk_bytes(self, node: int) -> int:
        """Like `state_bytes`, with the journal and the reserve."""
        return file_bytes(self.directory(node), self.pids()[node])

    def log(self, name: str) -> str:
        return str((self.nodes.folder / f"{name}.log").read_text(errors="replace")[-2000:])

    def wait(self, reason: str, is_done: Callable[[], bool], progress: Callable[[], object]) -> None:
        """Fails if a node ends, or if the result of `progress` does not change for STALL_SECONDS."""
        seen, deadline = progress(), time.monotonic() + STALL_SECONDS
        while not is_done():
            time.sleep(POLL_SECONDS)
            self.pids()
            if (latest := progress()) != seen:
                seen, deadline = latest, time.monotonic() + STALL_SECONDS
            elif time.monotonic() > deadline:
                raise TimeoutError(f"no progress for {STALL_SECONDS} s: {reason}")

    def run(self, command: str, *arguments: str | Path) -> None:
        """Runs a command of `quorate`. New lines of its output, and writes to the disk, count as its progress."""
        log = self.nodes.folder / f"{command}.log"
        log.unlink(missing_ok=True)
        process = self.nodes.start(command, self.nodes.binary, command, *arguments, "--url", self.nodes.url(0))

        def progress() -> object:
            written = sum(map(written_bytes, [*self.pids(), process.pid]))
            return written // (16 * MIB), len(set(log.read_bytes().splitlines()))

        try:
            self.wait(f"quorate {command} ends", lambda: process.poll() is not None, progress)
        finally:
            process.kill()
        if process.wait() != 0:
            raise RuntimeError(f"quorate {command} has failed:\n{self.log(command)}")

    def settle(self, sample: Callable[[], None] = lambda: None) -> float:
        """Waits for the merges that a step has caused. Returns the nodes' processor time up to their end."""
        deadline = time.monotonic() + STALL_SECONDS
        while time.monotonic() < deadline:
            used, before = sum(self.cpu_seconds_by_node()), sum(map(written_bytes, self.pids()))
            for _ in range(round(QUIET_SECONDS / POLL_SECONDS)):
                time.sleep(POLL_SECONDS)
                sample()
                if sum(map(written_bytes, self.pids())) - before >= QUIET_BYTES:
                    break
            else:
                return used
        print(f"the nodes still write after {STALL_SECONDS} s, so the next step includes some of this one", flush=True)
        return sum(self.cpu_seconds_by_node())


@contextmanager
def new_cluster(binary: Path, settings: list[str], folder: Path) -> Iterator[Cluster]:
    """Its data is deleted at the end, also after a failure."""
    nodes = Nodes(binary, settings, folder)
    try:
        nodes.start_all()
        nodes.all_shards_owned()
        yield Cluster(nodes)
    finally:
        nodes.kill_all()
        shutil.rmtree(nodes.folder)


def written_bytes(pid: int) -> int:
    """The bytes that a process has written to files on a disk; 0 if it has ended."""
    with suppress(OSError):
        return int(re.findall(r"^write_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.MULTILINE)[0])
    return 0


def file_bytes(folder: Path, pid: int) -> int:
    """The disk space of a folder's files, and of its deleted files that the process has open."""
    paths = [os.path.join(at, name) for at, _, names in os.walk(folder) for name in names]
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            target = os.readlink(descriptor)
            if target.startswith(f"{folder}/") and target.endswith(" (deleted)"):
                paths.append(str(descriptor))
    blocks = {}
    for path in paths:
        with suppress(OSError):
            status = os.stat(path)
            blocks[status.st_ino] = status.st_blocks
    return sum(blocks.values()) * 512

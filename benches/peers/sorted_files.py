"""Counts the checkpoints and merges of a node from its sorted files, because it has no metrics for them.

Each checkpoint and each merge writes one file with the next id. Only a merge deletes files. Merges that end between
the same two looks count as one, so the counts are approximate.
"""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from common import Figure

LOOK_SECONDS = 0.1
# A new node also merges a few tiny files. Those merges say nothing about the load.
MERGE_BYTES_MIN = 1 << 20


def with_counts(data: Path, load: Callable[[], list[Figure]]) -> list[Figure]:
    """Runs the load, and adds to its figures the counts of the node whose data directory is `data`."""
    before = sizes_by_id(data)
    first = max(before, default=0)
    merged_bytes = []
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(load)
        while not running.done():
            wait([running], LOOK_SECONDS)
            now = sizes_by_id(data)
            if deleted := before.keys() - now.keys():
                merged_bytes.append(sum(before[file] for file in deleted))
            before = now
    checkpoints = max(0, max(before, default=0) - first - len(merged_bytes))
    merges = sum(size >= MERGE_BYTES_MIN for size in merged_bytes)
    return [replace(figure, checkpoints=checkpoints, merges=merges) for figure in running.result()]


def sizes_by_id(data: Path) -> dict[int, int]:
    sizes = {}
    for file in data.glob("runs/*.run"):
        with suppress(FileNotFoundError):
            sizes[int(file.stem)] = file.stat().st_size
    return sizes

"""Counts the checkpoints and merges of a node from its sorted files, because it has no metrics for them.

Each checkpoint and each merge writes one file with the next id. Only a merge deletes files. Merges that end between
the same two looks count as one, so the counts are approximate.
"""

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace
from pathlib import Path

from common import Figure

LOOK_SECONDS = 0.05
# A merge has at least this number of inputs.
INPUTS_MIN = 4


def with_counts(data: Path, load: Callable[[], list[Figure]]) -> list[Figure]:
    """Runs the load, and adds to its figures the counts of the node whose data directory is `data`."""
    before = ids(data)
    first = max(before, default=0)
    merges = 0
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(load)
        while not running.done():
            wait([running], LOOK_SECONDS)
            now = ids(data)
            # The newest input may have come and gone since the last look.
            if len(before - now) >= INPUTS_MIN - 1:
                merges += 1
            before = now
    checkpoints = max(0, max(before, default=0) - first - merges)
    return [replace(figure, checkpoints=checkpoints, merges=merges) for figure in running.result()]


def ids(data: Path) -> set[int]:
    return {int(name.removesuffix(".run")) for name in os.listdir(data / "runs") if name.endswith(".run")}

"""The allocations of three real nodes for one confirmed order. Needs `cc`, glibc, and a build without jemalloc.

cargo build --release --no-default-features --features cli
benches/run allocations target/release/quorate [--seconds 20] [--clients 256]
"""

import argparse
import os
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.nodes import Nodes
from support import ROOT
from support.closed_loop import bench

COUNTER = ROOT / "benches/support/allocations.c"
# In this time, the caches and the spare buffers grow to their usual size.
WARMUP_SECONDS = 10


def totals(files: list[Path]) -> list[int]:
    """The calls and the bytes that allocations.c has counted in these files."""
    return [sum(column) for column in zip(*(struct.unpack("NN", file.read_bytes()) for file in files))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--clients", type=int, default=256)
    args = parser.parse_args()
    binary = args.binary.resolve()
    if not binary.is_file():
        parser.error(f"{binary} does not exist")
    if b"<jemalloc>" in binary.read_bytes():
        sys.exit("error: this build has jemalloc, whose allocations cannot be counted; --help shows another build")
    with tempfile.TemporaryDirectory() as folder, Nodes(binary, ["http.drain_delay=0s"], folder) as nodes:
        library = f"{folder}/allocations.so"
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, COUNTER], check=True)
        os.environ.update(LD_PRELOAD=library, ALLOCATIONS=folder)
        nodes.start_all()
        del os.environ["LD_PRELOAD"]
        nodes.all_shards_owned()
        files = [Path(folder, str(process.pid)) for process in nodes.processes]
        bench(binary, nodes.url(0), args.clients, WARMUP_SECONDS)
        before = totals(files)
        orders = args.seconds * bench(binary, nodes.url(0), args.clients, args.seconds)["per_second"]
        calls, size = ((end - start) / orders for start, end in zip(before, totals(files)))
    print(f"{calls:.0f} allocations and {size / 1000:.1f} KB for each of {orders:,.0f} orders")


if __name__ == "__main__":
    main()

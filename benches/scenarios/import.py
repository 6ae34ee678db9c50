"""Compares `quorate documents import` with single PUTs from 64 clients, and measures the importer's memory.

    cargo build --release && benches/run import [--documents 1000000]

The PUTs, an import of a tenth of the documents, and the whole import each get a new cluster. The script fails if the
whole import has less than 5 times the rate of the PUTs, or more than twice the memory of the small one. It needs Linux
and wrk."""

import argparse
import contextlib
import json
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from peers.common import HERE, wrk

CLIENTS = 64
RATIO_MIN = 5
MEMORY_RATIO_MAX = 2
DOCUMENTS = "/v1/documents/bills"


def bill(number: int) -> dict[str, object]:
    return {"customer": f"cus_{number // 50}", "status": "open", "total": number, "note": "x" * 100}


@contextlib.contextmanager
def cluster(args: argparse.Namespace) -> Iterator[Nodes]:
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder, args.nodes) as nodes:
        yield nodes


def single_puts(args: argparse.Namespace) -> float:
    """Documents per second. Like the importer, the clients use one node and no idempotency keys."""
    request = {"METHOD": "PUT", "PATH_": f"{DOCUMENTS}/KEY", "BODY": json.dumps(bill(args.documents)), "NO_KEY": "1"}
    with cluster(args) as nodes:
        figure = wrk("quorate", "single PUTs", CLIENTS, args.seconds, nodes.url(0), HERE / "load.lua", **request)
    print(f"single PUTs from {CLIENTS} clients: {figure.per_second:,.0f} per second", flush=True)
    return float(figure.per_second)


def imported(args: argparse.Namespace, documents: int) -> tuple[float, int]:
    """Documents per second, and the most memory of the importer in KiB."""
    with cluster(args) as nodes:
        file = nodes.folder / "bills.jsonl"
        with file.open("w") as lines:
            # Like MongoDB's object ids, the ids rise.
            lines.writelines(json.dumps({"_id": {"$oid": f"{n:024x}"}, **bill(n)}) + "\n" for n in range(documents))
        began = time.monotonic()
        memory = peak_memory([args.binary, "documents", "import", "bills", str(file), "--url", nodes.url(0)])
        rate = documents / (time.monotonic() - began)
        counted = nodes.call(0, "GET", f"{DOCUMENTS}?count=true")[1]
        if counted != {"count": documents}:
            raise RuntimeError(f"the collection must have {documents} documents: {counted}")
    print(f"import of {documents:,}: {rate:,.0f} per second, {memory / 1024:.1f} MiB", flush=True)
    return rate, memory


def peak_memory(command: list[str]) -> int:
    """Runs the command. `ru_maxrss` would include the memory of this script, which the child has before its `exec`."""
    peak = 0
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak = int(found[1])
            time.sleep(0.02)
    if process.returncode != 0:
        raise RuntimeError(f"{command} has failed")
    return peak


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--documents", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=20, help="of the single PUTs")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    single_rate = single_puts(args)
    _, small_memory = imported(args, args.documents // 10)
    rate, memory = imported(args, args.documents)
    ratio, memory_ratio = rate / single_rate, memory / small_memory
    print(f"import to single PUTs: {ratio:.2f}; memory for ten times the documents: {memory_ratio:.2f}")
    sys.exit(ratio < RATIO_MIN or memory_ratio > MEMORY_RATIO_MAX)


if __name__ == "__main__":
    main()

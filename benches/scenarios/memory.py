"""Writes and reads large documents, and fails if a node has ever had more memory than `node.memory_max`. Needs Linux.

benches/run memory [--binary BINARY] [--nodes 3] [--clients 16] [--documents 1000]
"""

import argparse
import base64
import os
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.nodes import ready_nodes

LIMIT_MIB = 256
# 200 KB in Base64, which compression cannot hide.
RANDOM_BYTES = 150_000


def peak_mib(pid: int) -> int:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) >> 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", default="target/pgo/quorate")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--documents", type=int, default=1000)
    args = parser.parse_args()
    with ready_nodes(args.binary, [f"node.memory_max={LIMIT_MIB}MiB"], count=args.nodes) as nodes:
        def call(method: str, number: int) -> int:
            body = {"text": base64.b64encode(os.urandom(RANDOM_BYTES)).decode()} if method == "PUT" else None
            return int(nodes.call(number % args.nodes, method, f"/v1/documents/large/{number}", body)[0])

        with ThreadPoolExecutor(args.clients) as pool:
            for method in ["PUT", "GET"]:
                statuses = Counter(pool.map(call, [method] * args.documents, range(args.documents)))
                peak = max(peak_mib(process.pid) for process in nodes.processes)
                print(f"{method}: statuses {dict(statuses)}; the largest node has had {peak} MiB")
    if peak > LIMIT_MIB:
        sys.exit(f"error: the limit is {LIMIT_MIB} MiB")


if __name__ == "__main__":
    main()

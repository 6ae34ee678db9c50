#!/usr/bin/env python3
"""Fills one collection, and measures queries for 50 documents at two sizes.

    cargo build --profile dist --features jemalloc && python3 benches/find.py [--small 100000] [--large 1000000]

The indexes are built over the small collection, and kept while it grows. Each query has other values, so it reads other
documents. The script fails if a query takes more than twice as long in the large collection."""

import argparse
import http.client
import json
import random
import shutil
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

from local import Nodes

DOCUMENTS = "/v1/documents/bills"
COLLECTION = "/v1/collections/bills"
PAGE = 50
QUERIES = 300
WRITERS = 32
"""Connections to each node."""


def write(port: int, numbers: range) -> None:
    """Each customer has one page of bills."""

    def share(offset: int) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        for number in numbers[offset::WRITERS]:
            status = ("open", "paid")[number % 2]
            bill = {"customer": f"cus_{number // PAGE}", "status": status, "total": number, "note": "x" * 100}
            # Ids are scattered, so that the documents of one page are not neighbours on disk.
            path, body = f"{DOCUMENTS}/{number * 2654435761 % 2**32:08x}", json.dumps(bill).encode()
            for _ in range(100):
                connection.request("PUT", path, body, {"content-type": "application/json"})
                answer = connection.getresponse()
                text = answer.read()
                if answer.status < 300:
                    break
                time.sleep(0.2)
            else:
                raise RuntimeError(f"{path}: {text!r}")
        connection.close()

    with ThreadPoolExecutor(WRITERS) as threads:
        list(threads.map(share, range(WRITERS)))


def fill(nodes: Nodes, numbers: range) -> None:
    began, ports = time.monotonic(), [port for _, port in nodes.ports]
    with ProcessPoolExecutor(len(ports)) as processes:
        list(processes.map(write, ports, [numbers[at :: len(ports)] for at in range(len(ports))]))
    print(f"wrote {len(numbers):,} documents, {len(numbers) / (time.monotonic() - began):,.0f} per second", flush=True)


def build(nodes: Nodes, indexes: list[list[str]], size: int) -> None:
    began = time.monotonic()
    status, body = nodes.call(0, "PUT", COLLECTION, {"indexes": indexes})
    if status != 200:
        raise RuntimeError(f"the declaration failed: {body}")
    while status != 200 or any(index["status"] != "ready" for index in body["indexes"]):
        if time.monotonic() > began + 1800:
            raise TimeoutError(f"the indexes stay at {body}")
        time.sleep(0.1)
        status, body = nodes.call(0, "GET", COLLECTION)
    print(f"built {indexes} over {size:,} documents in {time.monotonic() - began:.1f} s", flush=True)


def measure(nodes: Nodes, size: int) -> dict[str, float]:
    """The median time of each kind of query, in milliseconds."""
    chosen = random.Random(size)
    kinds: dict[str, Callable[[], str]] = {
        "equality": lambda: f"eq.customer=cus_{chosen.randrange(size // PAGE)}",
        "range and order": lambda: f"eq.status=open&order=-total&lt={chosen.randrange(2 * PAGE, size)}",
    }
    connection, medians = http.client.HTTPConnection("127.0.0.1", nodes.ports[0][1], timeout=30), {}
    for kind, query in kinds.items():
        times = []
        for _ in range(QUERIES):
            began = time.monotonic()
            connection.request("GET", f"{DOCUMENTS}?{query()}&limit={PAGE}")
            text = connection.getresponse().read()
            times.append((time.monotonic() - began) * 1000)
            if len(json.loads(text).get("data", [])) != PAGE:
                raise RuntimeError(f"no full page: {text[:300]!r}")
        medians[kind], slow = statistics.median(times), statistics.quantiles(times, n=100)[98]
        print(f"{kind}, {PAGE} of {size:,}: median {medians[kind]:.2f} ms, p99 {slow:.2f} ms", flush=True)
    connection.close()
    return medians


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--small", type=int, default=100_000)
    parser.add_argument("--large", type=int, default=1_000_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--binary", default="target/dist/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    with Nodes(args.binary, ["http.drain_delay=0s"], args.folder, args.nodes) as nodes:
        nodes.start_all()
        nodes.all_shards_owned()
        fill(nodes, range(args.small))
        build(nodes, [["customer"], ["status", "total"]], args.small)
        small = measure(nodes, args.small)
        fill(nodes, range(args.small, args.large))
        large = measure(nodes, args.large)
    shutil.rmtree(nodes.folder)
    ratios = {kind: large[kind] / small[kind] for kind in small}
    print("large to small:", ", ".join(f"{kind} {ratio:.2f}" for kind, ratio in ratios.items()))
    sys.exit(max(ratios.values()) > 2)


if __name__ == "__main__":
    main()

"""Measures queries for 50 documents in two clusters with a small and a large collection.

    cargo build --release && benches/run find [--small 100000] [--large 1000000]

The clusters take turns, because the speed of a machine varies. Each query has other values, so it reads other documents.
The script fails if a kind of query takes more than twice as long in the large collection, by the median of the rounds."""

import argparse
import asyncio
import contextlib
import http.client
import json
import random
import statistics
import sys
import time
from collections.abc import Callable, Iterator

from harness.nodes import Nodes, ready_nodes

DOCUMENTS = "/v1/documents/bills"
COLLECTION = "/v1/collections/bills"
PAGE = 50
QUERIES = 300
ROUNDS = 5
WRITERS = 128
"""Connections to each node."""


async def write(port: int, numbers: Iterator[int]) -> None:
    """Each customer has one page of bills. `http.client` would take more time than the nodes."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for number in numbers:
        status = ("open", "paid")[number % 2]
        body = json.dumps({"customer": f"cus_{number // PAGE}", "status": status, "total": number, "note": "x" * 100})
        # Ids are scattered, so that the documents of one page are not neighbours on disk.
        path = f"{DOCUMENTS}/{number * 2654435761 % 2**32:08x}"
        headers = f"host: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: {len(body)}"
        for _ in range(100):
            writer.write(f"PUT {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            text = await reader.readexactly(int(head.partition(b"content-length:")[2].partition(b"\r")[0]))
            if head.startswith(b"HTTP/1.1 2"):
                break
            await asyncio.sleep(0.2)
        else:
            raise RuntimeError(f"{path}: {text!r}")
    writer.close()


async def fill(nodes: Nodes, numbers: range) -> None:
    began, left = time.monotonic(), iter(numbers)
    await asyncio.gather(*(write(port, left) for _, port in nodes.ports for _ in range(WRITERS)))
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


def measure(nodes: Nodes, size: int, seed: int) -> dict[str, float]:
    """The median time of each kind of query, in milliseconds."""
    chosen = random.Random(seed)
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
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    clusters = []
    with contextlib.ExitStack() as running:
        for size in (args.small, args.large):
            nodes = running.enter_context(ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder, args.nodes))
            # The indexes are built over the first documents, and kept while the collection grows.
            asyncio.run(fill(nodes, range(args.small)))
            build(nodes, [["customer"], ["status", "total"]], args.small)
            if size > args.small:
                asyncio.run(fill(nodes, range(args.small, size)))
            clusters.append((nodes, size))
        rounds = [[measure(nodes, size, seed) for nodes, size in clusters] for seed in range(ROUNDS)]
    ratios = {kind: statistics.median(large[kind] / small[kind] for small, large in rounds) for kind in rounds[0][0]}
    print("large to small:", ", ".join(f"{kind} {ratio:.2f}" for kind, ratio in ratios.items()))
    sys.exit(max(ratios.values()) > 2)


if __name__ == "__main__":
    main()

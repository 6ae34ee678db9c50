"""Measures the delay from a step's `emit` to a reader, while many workflows stream at once on three nodes.

    cargo build --release && benches/run streams [--runs 200]

Each run has one step in a real worker, which emits the time `--rate` times per second. Each has a reader of server-sent
events, and the readers are spread over the nodes. The script fails if a value is lost, repeated or out of order."""

import argparse
import asyncio
import json
import statistics
import time
from typing import Any
from urllib.parse import urlsplit

from harness.nodes import ready_nodes
from harness.waiting import retry_until
from support import ROOT
from support.python_app import PythonApp

PROGRAM = ROOT / "benches/support/apps/streams_workflows.py"
RUNS = "/v1/workflows/stream"
TIMEOUT_SECONDS = 120


async def follow(url: str, key: int, connected: asyncio.Event) -> list[float]:
    """Reads one stream to its end. Returns the delay of each value, in milliseconds."""
    address = urlsplit(url)
    reader, writer = await asyncio.open_connection(address.hostname, address.port)
    # An answer of HTTP/1.0 has no chunks.
    writer.write(f"GET {RUNS}/{key}/output HTTP/1.0\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n".encode())
    head = await reader.readuntil(b"\r\n\r\n")
    if head.split()[1] != b"200":
        raise SystemExit(f"the stream of run {key} was refused: {head!r}")
    connected.set()
    delays: list[float] = []
    async for line in reader:
        item = json.loads(line[5:]) if line.startswith(b"data:") else None
        if item is None or item.get("status") == "succeeded":
            continue
        if item["type"] != "output" or item["value"][0] != len(delays):
            raise SystemExit(f"after {len(delays)} values, run {key} has {item}")
        delays.append((time.time() - item["value"][1]) * 1000)
    writer.close()
    return delays


async def measure(nodes: Any, runs: int, seconds: float) -> list[list[float]]:
    connections = [asyncio.Event() for _ in range(runs)]
    readers = asyncio.gather(*(follow(nodes.url(key % 3), key, connections[key]) for key in range(runs)))
    for connected in connections:
        await asyncio.wait_for(connected.wait(), TIMEOUT_SECONDS)
    # The runs begin when all readers are there.
    await asyncio.to_thread(nodes.call, 0, "PUT", "/v1/queues/stream", {"paused": False})
    return await asyncio.wait_for(readers, seconds + TIMEOUT_SECONDS)


def show(name: str, delays: list[float]) -> None:
    cuts = statistics.quantiles(delays, n=100, method="inclusive")
    print(f"| {name} | {len(delays):,} | {cuts[49]:.0f} ms | {cuts[98]:.0f} ms | {max(delays):.0f} ms |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=200, help="at least 2")
    parser.add_argument("--rate", type=int, default=20, help="values per second of each run")
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    if args.runs < 2 or args.rate < 1 or args.seconds < 1:
        parser.error("--runs must be at least 2, and --rate and --seconds at least 1")
    app = PythonApp(PROGRAM)
    count = args.rate * args.seconds
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder) as nodes:
        retry_until("the kind is paused", lambda: nodes.call(0, "PUT", "/v1/queues/stream", {"paused": True})[0] == 200)
        app.start_worker(nodes, concurrency=args.runs)
        for key in range(args.runs):
            status, body = nodes.call(0, "PUT", f"{RUNS}/{key}", {"input": {"count": count, "rate": args.rate}})
            if status != 201:
                raise SystemExit(f"run {key} was refused: {body}")
        streams = asyncio.run(measure(nodes, args.runs, args.seconds))
    if any(len(delays) != count for delays in streams):
        raise SystemExit("a stream has ended before its last value")
    print("| delay of | values | median | 99th percentile | maximum |\n|---|---|---|---|---|")
    show("the first value of a run", [delays[0] for delays in streams])
    show("all values", [delay for delays in streams for delay in delays])


if __name__ == "__main__":
    main()

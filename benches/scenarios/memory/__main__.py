"""Sends large documents and the worst requests, and fails if a node takes too much memory. Needs Linux.

    benches/run memory [--binary BINARY] [--only documents | --only NAME...]

First, three nodes with `node.memory_max = 256MiB` store and read documents of 200 KB. They must stay within that value.

Then one node gets the worst requests of each interface, at and beyond each limit. It has the `node.memory_max` that it
chooses in a container of 512 MiB, and the script kills it if it exceeds 512 MiB. Each request must get an expected
answer in time, and the node must accept a small write after each kind."""

import argparse
import asyncio
import base64
import os
import resource
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import Popen

from harness.nodes import ready_nodes
from scenarios.memory.floods import FLOODS, Flood, store_large_data
from scenarios.memory.wire import REFUSALS, Answer, Request, over_http1

DOCUMENTS_LIMIT_MIB = 256
# 200 KB in Base64, which compression cannot hide.
RANDOM_BYTES = 150_000
CAP_MIB = 512
RECOVERY_SECONDS = 20


def peak_mib(pid: int) -> int:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) for line in lines if line.startswith("VmHWM:")), 0) >> 10


def large_documents(args: argparse.Namespace) -> list[str]:
    """Returns the missed goals."""
    with ready_nodes(args.binary, [f"node.memory_max={DOCUMENTS_LIMIT_MIB}MiB"], count=args.nodes) as nodes:

        def call(method: str, number: int) -> int:
            body = {"text": base64.b64encode(os.urandom(RANDOM_BYTES)).decode()} if method == "PUT" else None
            return int(nodes.call(number % args.nodes, method, f"/v1/documents/large/{number}", body)[0])

        with ThreadPoolExecutor(args.clients) as pool:
            for method in ["PUT", "GET"]:
                statuses = Counter(pool.map(call, [method] * args.documents, range(args.documents)))
                peak = max(peak_mib(process.pid) for process in nodes.processes)
                print(f"{method}: statuses {dict(statuses)}; the largest node has had {peak} MiB")
    return [f"documents: the limit is {DOCUMENTS_LIMIT_MIB} MiB"] if peak > DOCUMENTS_LIMIT_MIB else []


async def enforce_cap(node: Popen[bytes]) -> None:
    """Does what the kernel does in a container. A cgroup would need privileges."""
    while peak_mib(node.pid) <= CAP_MIB:
        await asyncio.sleep(0.02)
    node.kill()


async def recovers(port: int) -> bool:
    """The node may still work on requests whose clients have gone."""
    deadline = time.monotonic() + RECOVERY_SECONDS
    while time.monotonic() < deadline:
        if (await over_http1(port, Request("PUT", "/v1/documents/small/one", b"{}"))).status in ("200", "201"):
            return True
        await asyncio.sleep(0.1)
    return False


def missed_goals(flood: Flood, answers: list[Answer], refusal_seconds_max: float) -> list[str]:
    missed = []
    if unexpected := {answer.status for answer in answers} - flood.statuses:
        missed.append(f"unexpected answers: {sorted(unexpected)}")
    if any(answer.seconds > refusal_seconds_max for answer in answers if answer.status in REFUSALS):
        missed.append(f"a refusal took more than {refusal_seconds_max} s")
    return missed


async def worst_requests(node: Popen[bytes], port: int, args: argparse.Namespace) -> list[str]:
    """Returns the missed goals."""
    cap = asyncio.create_task(enforce_cap(node))
    await store_large_data(port)
    missed: list[str] = []
    print("| requests | peak, MiB | seconds | slowest refusal, s | answers |\n|---|---|---|---|---|")
    for flood in FLOODS:
        if args.only and flood.name not in args.only:
            continue
        # Resets the peak.
        Path(f"/proc/{node.pid}/clear_refs").write_text("5")
        began = time.monotonic()
        answers = await flood.send(port)
        seconds = time.monotonic() - began
        if not await recovers(port):
            missed.append(f"{flood.name}: no small write succeeded within {RECOVERY_SECONDS} s afterwards")
        peak = peak_mib(node.pid) if node.poll() is None else 0
        if cap.done() or node.poll() is not None or peak > CAP_MIB:
            return [*missed, f"{flood.name}: the node has ended, or exceeded {CAP_MIB} MiB"]
        slowest = max((answer.seconds for answer in answers if answer.status in REFUSALS), default=0.0)
        statuses = dict(Counter(answer.status for answer in answers))
        print(f"| {flood.name} | {peak} | {seconds:.1f} | {slowest:.1f} | {statuses} |", flush=True)
        missed += [f"{flood.name}: {goal}" for goal in missed_goals(flood, answers, args.refusal_seconds)]
    cap.cancel()
    return missed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--documents", type=int, default=1000)
    parser.add_argument("--only", nargs="+", choices=["documents", *(flood.name for flood in FLOODS)], metavar="NAME")
    parser.add_argument("--refusal-seconds", type=float, default=8, help="the longest time until a refusal")
    args = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    missed = large_documents(args) if not args.only or "documents" in args.only else []
    if args.only != ["documents"]:
        with ready_nodes(args.binary, [f"node.memory_max={CAP_MIB // 2}MiB"], count=1) as nodes:
            missed += asyncio.run(worst_requests(nodes.processes[0], nodes.ports[0][1], args))
    if missed:
        sys.exit("\n".join(f"error: {goal}" for goal in missed))


if __name__ == "__main__":
    main()

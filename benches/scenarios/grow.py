"""Measures what clients notice of `quorate grow`: three nodes grow from 6 shards, at half of their highest order rate.

    cargo build --release && benches/run grow [--orders 1000000] [--shards 48]

Needs Python 3.11, and disk space for twice the data of three nodes, in --folder. It fails if a request has failed or an
order is missing, and then keeps the nodes' directories."""

import argparse
import asyncio
import resource
import shutil
import sys
import time
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from harness.nodes import Nodes
from harness.waiting import retry_until
from scenarios.pause import quorate
from support.paced import SKUS, Load

# The load runs for these seconds before the baseline, and after the resharding.
WARM_UP, AFTERMATH = 5, 10
PROGRESS_EVERY = 5
# The run ends at this number of failed requests, because an overloaded cluster does not recover while the load lasts.
FAILED_MAX = 10_000


@dataclass(frozen=True)
class Move:
    began: float
    ended: float
    attempts: int


def note(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def get(nodes: Nodes, path: str) -> Any:
    status, body = nodes.call(0, "GET", path, timeout=30)
    if status != 200:
        raise RuntimeError(f"GET {path}: {status} {body}")
    return body


def confirm_orders(nodes: Nodes, seconds: int, clients: int) -> int:
    """Confirms orders at the highest rate. Returns their number."""
    load = ["--concurrency", str(clients), "--skus", str(SKUS), "--duration", f"{seconds}s", "--warmup", "0s"]
    report, _ = quorate(nodes, "bench", "--workload", "checkout", *load, "--json", "-")
    assert report["succeeded"] and not report["failed"] and not report["unanswered"], report["errors"]
    return int(report["succeeded"])


def fill(nodes: Nodes, orders: int, clients: int) -> tuple[int, float]:
    """Confirms at least so many orders. Returns their number, and the highest rate with those orders stored."""
    done, seconds, rate = 0, 0, 1000.0
    while done < orders:
        duration = max(2, min(60, round((orders - done) / rate)))
        done, seconds = done + confirm_orders(nodes, duration, clients), seconds + duration
        rate = done / seconds
        note(f"{done:,} of {orders:,} orders are stored, at {rate:,.0f} per second")
    # The rate falls as the store grows, so its mean would be too high.
    duration = min(60, seconds)
    last = confirm_orders(nodes, duration, clients)
    return done + last, last / duration


async def grow(nodes: Nodes, shards: int, load: Load) -> Move:
    """Runs `quorate grow`, and watches the resharding until the new shards serve."""
    began, attempts, arguments = time.monotonic(), 1, ["grow", "--shards", str(shards), "--url", nodes.url(0)]
    command = await asyncio.create_subprocess_exec(nodes.binary, *arguments, stdout=sys.stderr)
    try:
        while True:
            if command.returncode:
                raise RuntimeError(f"`quorate grow` has ended with the code {command.returncode}")
            if load.failures.total() >= FAILED_MAX:
                rate = rate_between(load.confirmed_at, began, time.monotonic())
                raise RuntimeError(
                    f"resharding has overloaded the cluster: it confirmed {rate:,.0f} orders per second on average, "
                    f"and these requests failed: {dict(load.failures)}"
                )
            status, growth = await asyncio.to_thread(nodes.call, 0, "GET", "/admin/v1/growth", timeout=30)
            if status == 200 and growth["shards"] == shards:
                return Move(began, time.monotonic(), attempts)
            move = growth["move"] if status == 200 else None
            if move:
                # The last attempt may pass between two looks.
                attempts = move["attempts"] + (move["step"] != "switching")
            await asyncio.sleep(0.5 if move and move["step"] == "copying" else 0.1)
    finally:
        if command.returncode is None:
            command.kill()
        await command.wait()


async def show_progress(load: Load) -> None:
    while True:
        before = len(load.confirmed_at)
        await asyncio.sleep(PROGRESS_EVERY)
        rate = (len(load.confirmed_at) - before) / PROGRESS_EVERY
        note(f"{rate:8,.0f} orders per second, {load.in_progress():,} in progress, {load.failures.total():,} failed")


async def under_load(nodes: Nodes, load: Load, args: argparse.Namespace) -> Move:
    sending, progress = asyncio.create_task(load.run()), asyncio.create_task(show_progress(load))
    try:
        note(f"taking the baseline at {load.rate:,.0f} orders per second")
        await asyncio.sleep(WARM_UP + args.baseline)
        note(f"growing to {args.shards} shards")
        move = await asyncio.wait_for(grow(nodes, args.shards, load), args.move_max)
        await asyncio.sleep(AFTERMATH)
        return move
    finally:
        load.is_stopped = True
        progress.cancel()
        await sending


def rate_between(times: list[float], start: float, end: float) -> float:
    return sum(start <= at < end for at in times) / (end - start)


def longest_gap(times: list[float], start: float, end: float) -> float:
    return max(later - at for at, later in pairwise([start, *(at for at in times if start < at < end), end]))


def units_sold(nodes: Nodes) -> int:
    return sum(get(nodes, f"/v1/inventory/bench-{number:06}")["committed"] for number in range(SKUS))


def show(load: Load, move: Move, baseline_seconds: int) -> None:
    times = load.confirmed_at
    baseline = rate_between(times, move.began - baseline_seconds, move.began)
    during = rate_between(times, move.began, move.ended)
    gap_before = longest_gap(times, move.began - baseline_seconds, move.began)
    gap = longest_gap(times, move.began, move.ended + AFTERMATH)
    print(f"longest time without an acknowledged write: {gap:.2f} s ({gap_before:.2f} s in the baseline)")
    print(f"failed requests: {load.failures.total():,} of {load.sent:,}")
    for reason, count in load.failures.most_common():
        print(f"  {count:,}: {reason}")
    print(f"orders per second during the copy: {during:,.0f}, or {during / baseline:.2f} of {baseline:,.0f} before")
    print(f"time of the resharding: {move.ended - move.began:.1f} s")
    print(f"attempts to switch: {move.attempts}", flush=True)


def check_orders(nodes: Nodes, confirmed: int, failed: int, sample: list[dict[str, Any]]) -> None:
    """Each order has bought one unit. A failed request may have bought one, too."""
    retry_until(f"{confirmed:,} units are sold", lambda: units_sold(nodes) >= confirmed)
    sold = units_sold(nodes)
    assert sold <= confirmed + failed, f"{sold:,} units are sold to {confirmed:,} orders"
    for order in sample:
        assert get(nodes, f"/v1/orders/{order['id']}") == order, f"resharding has changed {order}"
    print(f"afterwards: {sold:,} units sold to {confirmed:,} confirmed orders; {len(sample)} old orders are unchanged")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--shards", type=int, default=48, help="after the resharding")
    parser.add_argument("--clients", type=int, default=256, help="that store the orders")
    parser.add_argument("--share", type=float, default=0.5, help="the load, as a share of the highest rate")
    parser.add_argument("--baseline", type=int, default=30, help="seconds of load before the resharding")
    parser.add_argument("--move-max", type=int, default=3600, help="seconds after which resharding counts as failed")
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    if min(args.orders, args.clients, args.baseline, args.move_max) < 1:
        parser.error("--orders, --clients, --baseline and --move-max must be at least 1")
    if not 0 < args.share <= 1:
        parser.error("--share must be above 0, and at most 1")
    if args.shards not in range(12, 1025, 6):
        parser.error("--shards must be a multiple of 6, from 12 to 1020")
    # Each order in progress has a connection.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with Nodes(args.binary, ["cluster.shards=6"], folder=args.folder) as nodes:
        note(f"the nodes' data and logs are in {nodes.folder}")
        nodes.start_all()
        stored, highest = fill(nodes, args.orders, args.clients)
        sample = get(nodes, "/v1/orders?limit=100")["data"]
        load = Load([web for _, web in nodes.ports], highest * args.share)
        move = asyncio.run(under_load(nodes, load, args))
        print(f"from 6 to {args.shards} shards, with {stored:,} orders and {args.share} of {highest:,.0f} per second")
        show(load, move, args.baseline)
        check_orders(nodes, stored + len(load.confirmed_at), load.failures.total(), sample)
    if load.failures:
        sys.exit(f"requests have failed; the nodes' logs are in {nodes.folder}")
    shutil.rmtree(nodes.folder)


if __name__ == "__main__":
    main()

"""Measures the interfaces in turns, and writes the table."""

import argparse
import asyncio
import contextlib
import csv
import io
import json
import os
import statistics
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.nodes import Nodes, ready_nodes
from harness.waiting import retry_until
from scenarios.interfaces.clients import CLIENTS
from scenarios.interfaces.orders import Order, make_orders, make_skus
from scenarios.scale.measure import is_balanced
from scenarios.scale.usage import cpu_seconds

SAMPLE_SECONDS = 0.25
IDLE_CORES_MAX = 0.3
HEADINGS = ["lines", "interface", "orders per s", "ratio", "nodes, ms", "ratio", "client, ms", "both, ratio"]


class Figure(NamedTuple):
    """The times are processor times of one order."""

    per_second: float
    nodes_ms: float
    client_ms: float


# The figures of each round, by lines and interface.
Figures = dict[tuple[int, str], list[Figure]]


def run(binaries: dict[str, Path], args: argparse.Namespace, folder: Path) -> None:
    skus = make_skus(args.seed)
    orders = {lines: make_orders(args.seed, skus, lines) for lines in args.lines}
    (folder / "orders.json").write_text(json.dumps(orders))
    os.environ["ORDERS_FILE"] = str(folder / "orders.json")
    figures: Figures = {(lines, interface): [] for lines in orders for interface in binaries}
    for number in range(args.rounds):
        for interface in reversed(binaries) if number % 2 else binaries:
            with stocked_nodes(binaries[interface], skus, folder) as nodes:
                for lines, of_size in orders.items():
                    retry_until("the nodes have finished their earlier work", lambda: are_idle(nodes))
                    figure = asyncio.run(measure(nodes, interface, of_size, args.clients, args.seconds))
                    figures[lines, interface].append(figure)
                    print(f"round {number + 1}, {interface}, {lines} lines: {figure.per_second:,.0f}/s", flush=True)
    (folder / "table.md").write_text(table(figures))
    print(table(figures), end="")


@contextlib.contextmanager
def stocked_nodes(binary: Path, skus: list[str], folder: Path) -> Iterator[Nodes]:
    stock = io.StringIO()
    csv.writer(stock).writerows([("sku", "on_hand"), *((sku, 10**9) for sku in skus)])
    with ready_nodes(binary, folder=folder) as nodes:
        retry_until("each shard has its preferred owner", lambda: is_balanced(nodes))
        with contextlib.closing(nodes.connect(0, timeout=120)) as connection:
            headers = {"content-type": "text/csv", "idempotency-key": "stock"}
            connection.request("POST", "/v1/inventory/import", stock.getvalue().encode(), headers)
            answer = connection.getresponse()
            if answer.status != 200:
                raise RuntimeError(f"the import of the stock has failed: {answer.read()[:500]!r}")
        try:
            yield nodes
        finally:
            # Nobody needs the data, and a drain takes seconds.
            nodes.kill_all()


async def measure(nodes: Nodes, interface: str, orders: list[Order], clients: int, seconds: float) -> Figure:
    def clocks() -> tuple[float, float, float]:
        return time.monotonic(), used_seconds(nodes), time.process_time()

    async with CLIENTS[interface](nodes, orders, clients) as load:
        await load(seconds / 4)
        before = clocks()
        count = await load(seconds)
        elapsed, of_nodes, of_client = (last - first for first, last in zip(before, clocks(), strict=True))
    return Figure(count / elapsed, 1000 * of_nodes / count, 1000 * of_client / count)


def are_idle(nodes: Nodes) -> bool:
    before = used_seconds(nodes)
    time.sleep(SAMPLE_SECONDS)
    return used_seconds(nodes) - before < IDLE_CORES_MAX * SAMPLE_SECONDS


def used_seconds(nodes: Nodes) -> float:
    return sum(cpu_seconds(process.pid) for process in nodes.processes)


def table(figures: Figures) -> str:
    rows = [HEADINGS, ["---"] * len(HEADINGS)]
    for (lines, interface), rounds in figures.items():
        columns = zip(*map(values, rounds, figures[lines, "http"]), strict=True)
        rate, *others = map(statistics.median, columns)
        rows.append([str(lines), interface, f"{rate:,.0f}", *(f"{value:.2f}" for value in others)])
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def values(figure: Figure, http: Figure) -> list[float]:
    """The numbers of a row in one round."""
    rate = [figure.per_second, figure.per_second / http.per_second]
    nodes = [figure.nodes_ms, figure.nodes_ms / http.nodes_ms]
    both = (figure.nodes_ms + figure.client_ms) / (http.nodes_ms + http.client_ms)
    return [*rate, *nodes, figure.client_ms, both]

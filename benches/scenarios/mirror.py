"""Measures `quorate mirror`: its lag at half of the highest order rate, and its first load of many orders.

    cargo build --release && benches/run mirror [--orders 1000000]

It needs Debian's `postgresql`. The nodes, the mirror, the server and the load share this machine."""

import argparse
import itertools
import json
import statistics
import subprocess
import time
from pathlib import Path

from harness import postgres
from harness.nodes import Nodes, ready_nodes
from harness.ports import free_ports
from harness.processes import output

TYPES = ["order", "payment", "stock", "document"]
CLIENTS_MAX = 256


class Bench:
    def __init__(self, nodes: Nodes) -> None:
        """Starts a server with the default settings, beside the nodes."""
        self.nodes = nodes
        self.port = free_ports(1)
        postgres.start(nodes, "postgres", self.port)
        self.to = postgres.url(self.port)
        self.mirror = [nodes.binary, "mirror", "--url", ",".join(nodes.urls), "--to", self.to]

    def sql(self, query: str) -> str:
        return postgres.sql(self.port, "-c", query).strip()

    def orders(self, clients: int, seconds: int) -> "subprocess.Popen[str]":
        command = [self.nodes.binary, "bench", "--url", self.nodes.url(0), "--concurrency", str(clients)]
        command += ["--duration", f"{seconds}s", "--warmup", "0s", "--json", "-"]
        load = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.nodes.running.append(load)
        return load

    def lag(self, seconds: int) -> int:
        """Raises the number of clients until they reach half of the highest rate. Returns the number of orders."""
        placed, highest = result(self.orders(CLIENTS_MAX, seconds))
        print(f"without the mirror: {highest:,.0f} orders/s with {CLIENTS_MAX} clients", flush=True)
        output(*self.mirror, "--once")
        mirror = self.nodes.start("mirror", *self.mirror)
        for clients in (16, 32, 64, 128, CLIENTS_MAX):
            load = self.orders(clients, seconds)
            lags = self.probe(load)
            orders, rate = result(load)
            placed += orders
            print(
                f"with the mirror: {rate:,.0f} orders/s ({rate / highest:.0%}) with {clients} clients; "
                f"in SQL after {statistics.median(lags):,.0f} ms, at most {max(lags):,.0f} ms ({len(lags)} probes)",
                flush=True,
            )
            if rate >= highest / 2:
                break
        mirror.terminate()
        mirror.wait()
        return placed

    def probe(self, load: "subprocess.Popen[str]") -> list[float]:
        """The times in ms from the acknowledgement of a document until SQL shows it. They go to all shards."""
        lags: list[float] = []
        command = [str(postgres.program("psql")), "-XAt", self.to]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as psql:
            assert psql.stdin
            assert psql.stdout
            for number in itertools.takewhile(lambda _: load.poll() is None, itertools.count()):
                name = f"{load.pid}-{number}"
                status, answer = self.nodes.call(0, "PUT", f"/v1/documents/probes/{name}", {})
                assert status == 201, answer
                began, found = time.monotonic(), ""
                while found != "1\n":
                    assert time.monotonic() - began < 120, "the mirror is more than two minutes behind"
                    time.sleep(0.02)
                    print(f"SELECT count(*) FROM quorate.document WHERE id = 'probes:{name}';", file=psql.stdin)
                    found = psql.stdout.readline()
                lags.append((time.monotonic() - began) * 1000)
        return lags

    def first_load(self) -> None:
        self.sql("DROP SCHEMA IF EXISTS quorate CASCADE")
        began = time.monotonic()
        mirror, peak_mb = self.nodes.start("first-load", *self.mirror, "--once"), 0
        while mirror.poll() is None:
            status = Path(f"/proc/{mirror.pid}/status").read_text().splitlines()
            peak_mb = max([peak_mb, *(int(line.split()[1]) // 1024 for line in status if line.startswith("VmHWM"))])
            time.sleep(0.1)
        seconds = time.monotonic() - began
        assert mirror.returncode == 0, (self.nodes.folder / "first-load.log").read_text()
        orders, payments = (int(self.sql(f"SELECT count(*) FROM quorate.{view}")) for view in ("orders", "payments"))
        size = self.sql("SELECT pg_size_pretty(pg_database_size('postgres'))")
        print(f"first load: {orders:,} orders and {payments:,} payments in {seconds:.1f} s; ", end="")
        print(f"the mirror used {peak_mb} MB of memory at most, and the database has {size}")


def result(load: "subprocess.Popen[str]") -> tuple[int, float]:
    """The number of confirmed orders, and their rate."""
    text, said = load.communicate()
    assert "{" in text, said
    report = json.loads(text[text.index("{") :])
    return report["succeeded"], report["per_second"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=1_000_000, help="at least so many for the first load")
    parser.add_argument("--seconds", type=int, default=20, help="of each load")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data; the user `postgres` must be able to enter it")
    args = parser.parse_args()
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder, args.nodes) as nodes:
        status, answer = nodes.call(0, "PUT", "/admin/v1/feed", {"types": TYPES})
        assert status == 200, answer
        bench = Bench(nodes)
        placed = bench.lag(args.seconds)
        while placed < args.orders:
            placed += result(bench.orders(CLIENTS_MAX, args.seconds))[0]
            print(f"{placed:,} of {args.orders:,} orders", flush=True)
        bench.first_load()


if __name__ == "__main__":
    main()

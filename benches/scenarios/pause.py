"""Measures the pause of a migration to another cluster: from `quorate hold` until the new cluster takes a write.

    cargo build --release && benches/run pause [--orders 1000000] [--shards 18]

Needs disk space for the data of six nodes, in --folder."""

import argparse
import json
import subprocess
import time
from pathlib import Path
from typing import Any

from harness.nodes import Nodes, ready_nodes
from harness.waiting import retry_until
from support.closed_loop import bench


def quorate(nodes: Nodes, *arguments: str | Path) -> tuple[Any, float]:
    """Runs a command against the first node. Returns its answer, and the seconds that it took."""
    began = time.monotonic()
    command = [nodes.binary, *arguments, "--url", nodes.url(0)]
    text = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    return json.loads(text[text.index("{") :]), time.monotonic() - began


def fill(nodes: Nodes, orders: int, clients: int) -> int:
    """Confirms at least so many orders, and returns their number."""
    done, rate = 0, 1000
    while done < orders:
        seconds = max(1, min(60, round((orders - done) / rate)))
        report = bench(nodes.binary, nodes.url(0), clients, seconds)
        assert report["succeeded"], "no order was confirmed"
        done, rate = done + report["succeeded"], report["per_second"]
    return done


def move(old: Nodes, orders: int, shards: int) -> None:
    """Copies the data of running nodes into three new ones, as docs/operate/backup.md says, and prints the times."""
    file = old.folder / "held.backup"
    with ready_nodes(old.binary, [f"cluster.shards={shards}"], folder=old.folder.parent) as new:
        began = time.monotonic()
        _, hold = quorate(old, "hold", "--json")
        _, backup = quorate(old, "backup", file, "--json")
        restored, restore = quorate(new, "restore", file, "--json")
        retry_until(
            "the new cluster takes a write", lambda: new.call(0, "PUT", "/v1/inventory/moved", {"on_hand": 1})[0] == 200
        )
        pause = time.monotonic() - began
        newest = [nodes.call(0, "GET", "/v1/orders?limit=100", timeout=30)[1]["data"] for nodes in (old, new)]
        assert newest[0] and [order["id"] for order in newest[0]] == [order["id"] for order in newest[1]]
    print(
        f"{orders:,} orders into {shards} shards: a pause of {pause:.1f} s (hold {hold:.2f} s, backup {backup:.1f} s, "
        f"restore {restore:.1f} s; {restored['pairs']:,} pairs in {restored['bytes'] >> 20:,} MB)",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--shards", type=int, default=18, help="of the new cluster; the old one has the default number")
    parser.add_argument("--clients", type=int, default=256)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    with ready_nodes(args.binary, folder=args.folder) as old:
        move(old, fill(old, args.orders, args.clients), args.shards)


if __name__ == "__main__":
    main()

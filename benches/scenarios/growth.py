"""Confirms a million orders, and shows what that does to throughput, memory, disk and restarts.

    benches/run pgo && benches/run growth [--orders 1000000] [--binary target/pgo/quorate]

Needs some 9 GB of disk space for the data of three nodes, in --folder."""
import argparse, os, signal, time

from harness.nodes import ready_nodes
from scenarios.pause import move
from support.closed_loop import bench

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--orders", type=int, default=1_000_000)
parser.add_argument("--clients", type=int, default=256)
parser.add_argument("--binary", default="target/pgo/quorate")
parser.add_argument("--folder", help="for the data of the nodes")
parser.add_argument("--move-to-shards", type=int, help="at the end, measure the pause of a move into so many shards")
args = parser.parse_args()


def minute(nodes):
    """Confirms orders for a minute. Returns how many, and the rate."""
    report = bench(args.binary, nodes.url(0), args.clients, 60)
    return report["succeeded"], report["per_second"]


def memory_mb(process):
    with open(f"/proc/{process.pid}/status") as status:
        return next(int(line.split()[1]) // 1024 for line in status if line.startswith("VmRSS"))


def disk_mb(folder):
    files = (os.path.join(at, name) for at, _, names in os.walk(folder) for name in names)
    return sum(os.stat(file).st_blocks * 512 for file in files if os.path.exists(file)) >> 20


with ready_nodes(args.binary, folder=args.folder) as nodes:
    done, rates = 0, []
    while done < args.orders:
        confirmed, rate = minute(nodes)
        done += confirmed
        rates.append(rate)
        part = min(1, done / args.orders)
        memory = max(map(memory_mb, nodes.processes))
        print(f"[{'#' * int(part * 30):30}] {part:4.0%} {done:9,} orders {rate:6,.0f}/s {memory:5} MB of memory and "
              f"{disk_mb(f'{nodes.folder}/n1'):6,} MB of disk per node", flush=True)
    print(f"the last minute has {rates[-1] / rates[0]:.2f} of the first one's rate")
    print(f"an order takes {disk_mb(f'{nodes.folder}/n1') * 2**20 / done:,.0f} bytes of a node's disk, with the journal")
    for i, sign in ((0, signal.SIGTERM), (1, signal.SIGKILL)):
        nodes.end_node(i, sign)
        began = time.monotonic()
        nodes.start_node(i)
        nodes.ready(i)
        print(f"n{i + 1} is ready {time.monotonic() - began:.2f} s after its start ({sign.name} before)", flush=True)
        nodes.all_shards_owned()
    if args.move_to_shards:
        move(nodes, done, args.move_to_shards)

"""Measures the gap in writes after the owner of a shard is killed or frozen.

It kills the owner with SIGKILL, again and again. A gap ends when the next write to that shard is acknowledged through
another node. With --freeze the owner is stopped with SIGSTOP instead, and continued after that write.

    cargo build --release && benches/run failover [--kills 20] [--freeze] [--binary target/release/quorate]"""
import argparse, signal, statistics, time

from harness.nodes import Nodes
from harness.waiting import retry_until

SKU = "failover"


def measure(nodes, kills, freeze=False):
    """Yields the index of the owner and the gap in seconds, for each kill."""
    retry_until("stock", lambda: nodes.call(0, "PUT", f"/v1/inventory/{SKU}", {"on_hand": 1_000_000})[0] == 200)
    for _ in range(kills):
        owner = nodes.owner(f"stock/{SKU}")
        other = (owner + 1) % nodes.count
        killed = time.monotonic()
        if freeze:
            nodes.processes[owner].send_signal(signal.SIGSTOP)
        else:
            nodes.end_node(owner)

        def written():
            path = f"/v1/inventory/{SKU}/adjustments"
            return nodes.call(other, "POST", path, {"delta": 1, "reason": "failover"}, timeout=3.0)[0] == 200

        retry_until("a write after the kill", written)
        yield owner, time.monotonic() - killed
        if freeze:
            nodes.processes[owner].send_signal(signal.SIGCONT)
        else:
            nodes.start_node(owner)
        nodes.ready(owner)
        nodes.all_shards_owned()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--freeze", action="store_true")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="as of quorate node")
    parser.add_argument("--binary", default="target/release/quorate")
    args = parser.parse_args()
    gaps = []
    with Nodes(args.binary, args.set) as nodes:
        nodes.start_all()
        for owner, gap in measure(nodes, args.kills, args.freeze):
            gaps.append(gap)
            print(f"kill {len(gaps):2}: n{owner + 1} owned it, {gap * 1000:6.0f} ms", flush=True)
    gaps.sort()
    p99 = gaps[min(len(gaps) - 1, int(len(gaps) * 0.99))]
    print(f"{len(gaps)} kills: median {statistics.median(gaps) * 1000:.0f} ms, p99 {p99 * 1000:.0f} ms, max {gaps[-1] * 1000:.0f} ms")


if __name__ == "__main__":
    main()

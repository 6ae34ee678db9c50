"""The processor time that HTTPS costs the nodes, on open connections and for new ones.

    benches/run https BINARY [--links] [--rounds 5] [--seconds 5] [--clients 256]

One cluster serves HTTP and another one HTTPS, at the same time. The times are sums over three nodes, without the clients.
A new connection has a full handshake, and one request for /healthz.

With --links, both clusters serve HTTP, and the second one has encrypted links. Its nodes listen on an address that is not
a loopback address, in a network namespace of the benchmark. That needs `unshare` and `ip`.
"""

import argparse
import os
import secrets
import statistics
import sys
import tempfile
from functools import partial
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from harness.processes import output
from scenarios.compare import with_bench
from support.cost import Cost, Totals

CONNECTIONS = 2000
SETTINGS = ["http.drain_delay=0s"]
LINK_HOST = "192.0.2.1"
IN_NAMESPACE = "BENCH_IN_NAMESPACE"


def on_open_connections(workload: str, args: argparse.Namespace, clusters: list[Nodes]) -> list[Cost]:
    return with_bench(clusters, args.binary, workload, args.clients, args.seconds)


def on_new_connections(clusters: list[Nodes]) -> list[Cost]:
    costs = []
    for nodes in clusters:
        first = Totals.read(nodes)
        for _ in range(CONNECTIONS):
            status, _ = nodes.call(0, "GET", "/healthz")
            if status != 200:
                raise RuntimeError(f"/healthz has answered with {status}; the logs are in {nodes.folder}")
        costs.append(Cost.between(nodes, first, Totals.read(nodes), CONNECTIONS))
    return costs


def make_certificate(binary: Path, folder: Path) -> list[str]:
    """Returns the settings of the nodes. All clients of this process trust the certificate."""
    output(binary, "certs", "init", "--dir", folder)
    output(binary, "certs", "https", "--dir", folder, "127.0.0.1")
    os.environ["QUORATE_CA_FILE"] = str(folder / "ca.crt")
    return [f"http.tls.certificate_file={folder / 'https.crt'}", f"http.tls.key_file={folder / 'https.key'}"]


def enter_namespace() -> None:
    """Starts this program again in a network whose only interface also has the address `LINK_HOST`."""
    if IN_NAMESPACE in os.environ:
        return
    os.environ[IN_NAMESPACE] = "1"
    script = f'ip link set lo up && ip address add {LINK_HOST}/32 dev lo && exec "$@"'
    os.execvp("unshare", ["unshare", "--user", "--map-root-user", "--net", "sh", "-c", script, "sh", *sys.orig_argv])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=lambda path: Path(path).resolve())
    parser.add_argument("--links", action="store_true", help="compare plain links with encrypted ones")
    parser.add_argument("--rounds", type=int, default=5, help="the table has the medians")
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--clients", type=int, default=256)
    args = parser.parse_args()
    rows = {"a confirmed order": partial(on_open_connections, "checkout", args)}
    if args.links:
        enter_namespace()
    with tempfile.TemporaryDirectory() as folder:
        if args.links:
            columns = "plain links | encrypted links"
            start_plain = partial(ready_nodes, args.binary, [*SETTINGS, f"cluster.secret={secrets.token_hex()}"])
            start_secure = partial(start_plain, link_host=LINK_HOST)
        else:
            columns = "HTTP | HTTPS"
            rows["a read of an order"] = partial(on_open_connections, "read", args)
            rows["a new connection"] = partial(on_new_connections)
            start_plain = partial(ready_nodes, args.binary, SETTINGS)
            start_secure = partial(ready_nodes, args.binary, SETTINGS + make_certificate(args.binary, Path(folder)))
        print(f"| | {columns} | ratio, with its range |\n|---|---|---|---|")
        for name, measure in rows.items():
            rounds = []
            for _ in range(args.rounds):
                with start_plain() as plain, start_secure() as secure:
                    rounds.append([cost.cpu_ms for cost in measure([plain, secure])])
            times = " | ".join(f"{statistics.median(side):.3f} ms" for side in zip(*rounds, strict=True))
            ratios = [https / http for http, https in rounds]
            ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
            print(f"| {name} | {times} | {ratio} |", flush=True)


if __name__ == "__main__":
    main()

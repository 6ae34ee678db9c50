"""Compares the costs of a cluster with 2 million orders and 2 GB of documents with those at a tenth of both.

    cargo build --release && benches/run size [--orders 2000000] [--megabytes 2000] [--binary target/release/quorate]

Each size gets three new nodes. They store the documents and the orders, replace a node, overwrite the documents, rest,
take a backup, and double their shards. Three more nodes then restore the backup. A step that fails does not end
the run. The script fails if a goal is missed. It needs Linux, and about 35 GB on a disk in --folder. It deletes its
data, also after a failure or Ctrl-C."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from scenarios.size.figures import report
from scenarios.size.loads import DOCUMENT_BYTES
from scenarios.size.steps import Run


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=2_000_000, help="of the large run")
    parser.add_argument("--megabytes", type=int, default=2000, help="of the large run's documents, 10 KB each")
    parser.add_argument("--overwrites", type=int, default=1, help="of each document")
    parser.add_argument("--memory-mib", type=int, default=512, help="node.memory_max")
    parser.add_argument("--idle-seconds", type=float, default=30)
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the nodes")
    parser.add_argument("--binary", type=Path, default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes, and the backup")
    args = parser.parse_args()
    if min(args.orders // 10, args.megabytes, args.overwrites, args.idle_seconds) <= 0:
        parser.error("--orders must be at least 10; --megabytes, --overwrites and --idle-seconds must be positive")
    return args


def main() -> None:
    args = arguments()
    for sign in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(sign, signal.default_int_handler)
    settings = [f"node.memory_max={args.memory_mib}MiB", *args.set]
    documents = args.megabytes * 1_000_000 // DOCUMENT_BYTES
    with tempfile.TemporaryDirectory(prefix="quorate-size-", dir=args.folder) as name:
        folder = Path(name).resolve()
        small = Run("small", args.orders // 10, documents // 10, args.overwrites, args.idle_seconds, folder)
        large = Run("large", args.orders, documents, args.overwrites, args.idle_seconds, folder)
        try:
            small.measure(args.binary, settings)
            large.measure(args.binary, settings)
        except KeyboardInterrupt:
            large.failures.append("interrupted")
        finally:
            are_goals_met = report(small.found, large.found, args.memory_mib)
    failures = small.failures + large.failures
    if failures:
        sys.exit(f"failed: {'; '.join(failures)}")
    sys.exit(not are_goals_met)


if __name__ == "__main__":
    main()

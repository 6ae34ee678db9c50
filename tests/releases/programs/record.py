"""Writes names/ for the last release of tests/releases/releases.txt.

    record.py BINARY

BINARY is the `quorate` of that release. Run it with the Python in target/checks/venv.
"""

import re
import sys
import tempfile
from pathlib import Path

from harness.waiting import wait_until

import names
import node_names
import processes
import python_names
import releases
import sources

RECORD = Path(__file__).with_name("names")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    binary = Path(sys.argv[1]).resolve()
    names.write(RECORD / "flags.txt", node_names.flags(binary))
    names.write(RECORD / "keys.txt", node_names.keys(binary))
    (RECORD / "commit.txt").write_text(f"{releases.read()[-1].commit}\n")
    with tempfile.TemporaryDirectory() as data, processes.running(binary, Path(data)) as node:
        names.write(RECORD / "routes.txt", node_names.routes(node.get("/openapi.json").json()) | node_names.pages(node))
        # The gauges of shards are set once a second.
        wait_until("gauges are set", lambda: "quorate_orders_oldest_seconds{" in node.get("/metrics").text, 60)
        names.write(RECORD / "metrics.txt", node_names.exposed_metrics(node.get("/metrics").text))
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        sources.unpack(tree, "src", "crates", "clients/python/src")
        names.write(RECORD / "declared-metrics.txt", node_names.declared_metrics(tree))
        names.write(RECORD / "python.txt", documented(python_names.reachable(tree / "clients/python/src"), tree))


def documented(client: names.Names, tree: Path) -> names.Names:
    """Keeps the names that occur as code on a page about Python."""
    pages = (page.read_text() for page in sources.pages(tree))
    code = (code for page in pages if "Python" in page for code in re.findall(r"```python[^`]+|`[^`\n]+`", page))
    words = {word for piece in code for word in re.findall(r"\w+", piece)}
    shown = {path: members & words for path, members in client.items() if path.rpartition(".")[2] in words}
    return {path: members for path, members in shown.items() if members and is_reached(path, shown)}


def is_reached(path: str, shown: names.Names) -> bool:
    parent = path.rpartition(".")[0]
    return path in python_names.PACKAGES or (parent in shown and is_reached(parent, shown))


if __name__ == "__main__":
    main()

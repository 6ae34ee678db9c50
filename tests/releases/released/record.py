"""Records a release in tests/releases/released/COMMIT: its examples, unchanged, and its public names and signatures.

    record.py COMMIT SOURCES [BINARY]

SOURCES is a checkout of the commit, BINARY its `quorate`. Without BINARY, only the examples are recorded, and those
Rust names that exist today. Run it with the Python in target/checks/venv.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path

from harness.waiting import wait_until

import names
import node_names
import processes
import rust_signatures
import rustdoc
import signatures
from rust_names import Crates

HERE = Path(__file__).parent
SUFFIXES = {"rust": "rs", "python": "py"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument("sources", type=Path)
    parser.add_argument("binary", type=Path, nargs="?")
    arguments = parser.parse_args()
    folder = HERE / arguments.commit
    record_examples(arguments.sources, folder)
    # A hidden name is not offered. If an earlier release has offered it, the record of that release has it.
    crates = Crates(rustdoc.Workspace(arguments.sources).document(), with_hidden=False)
    rust = crates.distinct_names()
    if arguments.binary:
        record_interfaces(arguments.sources, arguments.binary.resolve(), folder)
        signatures.write(folder / "names/signatures.txt", rust_signatures.describe(crates, {}))
    else:
        today = Crates(rustdoc.Workspace(HERE.parents[2]).document()).names()
        rust = {path: members & today[path] for path, members in rust.items() if path in today}
    names.write(folder / "names/rust.txt", rust)


def record_examples(sources: Path, folder: Path) -> None:
    unchecked = shutil.ignore_patterns("Cargo.toml", "django", "tests")
    shutil.copytree(sources / "examples", folder / "examples", ignore=unchecked, dirs_exist_ok=True)
    for file in [*sources.glob("cluster-config/*.toml")]:
        write(folder / file.relative_to(sources), file.read_text())
    for file, blocks in code_blocks(sources):
        stem = "-".join(file.relative_to(sources).with_suffix("").parts)
        for number, (language, code) in enumerate(blocks, 1):
            write(folder / f"blocks/{stem}-{number}.{SUFFIXES[language]}", code)


def code_blocks(sources: Path) -> Iterator[tuple[Path, list[tuple[str, str]]]]:
    """The Rust and Python blocks of each document, and of the comments in each source file."""
    for file in [sources / "README.md", *sources.glob("docs/**/*.md"), *sources.glob("clients/*/README.md")]:
        yield file, [(kind, code) for kind, code in fenced(file.read_text()) if kind in SUFFIXES]
    for file in [*sources.glob("src/**/*.rs"), *sources.glob("crates/*/src/**/*.rs")]:
        comments = "".join(re.findall(r"^ *//[/!] ?(.*\n)", file.read_text(), re.MULTILINE))
        yield file, [("rust", code) for kind, code in fenced(comments) if kind in ("", "rust", "no_run")]


def fenced(text: str) -> list[tuple[str, str]]:
    blocks = re.findall(r"^ *```(\w*)[^\n]*\n(.*?)^ *```$", text, re.MULTILINE | re.DOTALL)
    return [(kind, textwrap.dedent(code)) for kind, code in blocks]


def record_interfaces(sources: Path, binary: Path, folder: Path) -> None:
    names.write(folder / "names/flags.txt", node_names.flags(binary))
    names.write(folder / "names/keys.txt", node_names.keys(binary))
    names.write(folder / "names/declared-metrics.txt", node_names.declared_metrics(sources))
    with tempfile.TemporaryDirectory() as data, processes.running(binary, Path(data)) as node:
        routes = node_names.routes(node.get("/openapi.json").json())
        names.write(folder / "names/routes.txt", routes | node_names.pages(node))
        # The gauges of shards are set once a second.
        wait_until("gauges are set", lambda: "quorate_orders_oldest_seconds{" in node.get("/metrics").text, 60)
        names.write(folder / "names/metrics.txt", node_names.exposed_metrics(node.get("/metrics").text))
    for file in sources.glob("proto/**/*.proto"):
        write(folder / file.relative_to(sources), file.read_text())
    stubgen = Path(sys.executable).with_name("stubgen")
    client = sources / "clients/python/src/quorate_client"
    subprocess.run([stubgen, "--quiet", "--parse-only", "--output", folder / "python", client], check=True)


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


if __name__ == "__main__":
    main()

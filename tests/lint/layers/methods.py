"""Checks that no Rust type has its methods in more than four files. Implementations of traits do not count.

    methods.py REPOSITORY

If several types of a crate have the same name, an `impl` belongs to the one in the nearest folder.
"""

import sys
from collections import defaultdict
from collections.abc import Iterator
from os.path import commonpath
from pathlib import Path

from layers import PARSER, is_test
from tree_sitter import Node

FILES_MAX = 4


def main(repository: Path) -> int:
    sources = [repository / "src", *sorted(repository.glob("crates/*/src"))]
    findings = [found for source in sources for found in check(source)]
    print("\n".join(findings) or f"no type has methods in more than {FILES_MAX} files")
    return 1 if findings else 0


def check(source: Path) -> Iterator[str]:
    """Yields a line for each such type of a crate."""
    definitions: dict[str, list[Path]] = defaultdict(list)
    blocks: list[tuple[str, Path]] = []
    for file in sorted(source.rglob("*.rs")):
        if is_test(file.relative_to(source)):
            continue
        for item in PARSER.parse(file.read_bytes()).root_node.children:
            if item.type in ("struct_item", "enum_item"):
                definitions[name_of(item.child_by_field_name("name"))].append(file)
            elif item.type == "impl_item" and item.child_by_field_name("trait") is None:
                blocks.append((name_of(item.child_by_field_name("type")), file))
    files: dict[tuple[str, Path], set[Path]] = defaultdict(set)
    for name, file in blocks:
        nearness = {defined: len(commonpath([file, defined])) for defined in definitions[name] or [file]}
        files[name, max(nearness, key=nearness.__getitem__)].add(file)
    for (name, defined), found in files.items():
        if len(found) > FILES_MAX:
            yield f"{defined}: `{name}` has methods in {len(found)} files; move fields out together with their methods"


def name_of(node: Node | None) -> str:
    """Returns `B` for `a::B<c::D>`."""
    text = (node.text or b"").decode() if node else ""
    return text.split("<")[0].split("::")[-1]


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))

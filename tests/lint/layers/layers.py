"""Checks that no import inside a crate points from a lower folder to a higher one.

    layers.py REPOSITORY

layers.toml orders the folders and files directly in each crate's `src/`. One may import only those of lower layers.
`lib.rs` is above all, so a name that it exports again must be imported from where it is defined. Tests are not checked,
and neither is `stored/`, which reads the old data of all layers.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import tomllib
import tree_sitter_rust
from tree_sitter import Language, Node, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))
ROOT = "lib"
STORED = "stored"
Layers = list[list[str]]


def main(repository: Path) -> int:
    crates: dict[str, Layers] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    findings = [found for name, layers in crates.items() for found in check(repository / "crates" / name, layers)]
    print("\n".join(findings) or f"all imports point downwards in {', '.join(crates)}")
    return 1 if findings else 0


def check(crate: Path, layers: Layers) -> Iterator[str]:
    """Yields a line for each fault. `layers` begins with the highest."""
    source = crate / "src"
    height = {name: -depth for depth, layer in enumerate([[ROOT], *layers]) for name in layer}
    files = [file for file in sorted(source.rglob("*.rs")) if not is_test(file.relative_to(source))]
    present = {module_of(file.relative_to(source))[0] for file in files} - {STORED}
    yield from (f"{source}: layers.toml does not list `{name}`" for name in sorted(present - height.keys()))
    yield from (f"{source}: layers.toml lists `{name}`, which is absent" for name in sorted(height.keys() - present))
    for file in files:
        module = module_of(file.relative_to(source))
        own = module[0]
        if own == ROOT or own not in height:
            continue
        for line, name in imports(list(tokens(PARSER.parse(file.read_bytes()).root_node, len(module)))):
            if name == STORED:
                continue
            if name not in height:
                yield f"{file}:{line}: `{own}` imports `{name}` through lib.rs"
            elif name != own and height[name] >= height[own]:
                yield f"{file}:{line}: `{own}` imports `{name}`, which is not below it"


def is_test(file: Path) -> bool:
    return any(part == "tests" or part.endswith("_tests") for part in file.with_suffix("").parts)


def module_of(file: Path) -> list[str]:
    return [part for part in file.with_suffix("").parts if part != "mod"]


def tokens(node: Node, depth: int) -> Iterator[tuple[str, int, int]]:
    """Yields the text, the line and the module depth of each token, also in macros, without comments and tests."""
    is_for_tests = False
    for child in node.children:
        text = (child.text or b"").decode()
        if child.type.endswith(("comment", "string_literal")):
            continue
        if child.type == "attribute_item" and (is_for_tests or text == "#[cfg(test)]"):
            is_for_tests = True
        elif is_for_tests:
            is_for_tests = False
        elif child.type == "visibility_modifier":
            continue
        elif child.children:
            yield from tokens(child, depth + (child.type == "mod_item"))
        else:
            yield text, child.start_point.row + 1, depth


def imports(found: list[tuple[str, int, int]]) -> Iterator[tuple[int, str]]:
    """Yields the line and the first name of each path that starts at the crate's root."""
    texts = [text for text, _, _ in found] + [""]
    for at, (text, line, depth) in enumerate(found):
        if text not in ("crate", "$crate", "super") or texts[at + 1] != "::" or texts[at - 2 : at] == ["super", "::"]:
            continue
        supers = 0
        while texts[at + 2 * supers : at + 2 * supers + 2] == ["super", "::"]:
            supers += 1
        if supers in (0, depth):
            yield from ((line, name) for name in first_names(texts, at + 2 * max(supers, 1)))


def first_names(texts: list[str], at: int) -> Iterator[str]:
    """Yields `a` for `a::b`, and `a` and `c` for `{a::b, c::{d, e}}`."""
    if texts[at] != "{":
        yield texts[at]
        return
    braces = 0
    for text, following in zip(texts[at:], texts[at + 1 :]):
        braces += (text == "{") - (text == "}")
        if braces == 0:
            return
        if braces == 1 and text in ("{", ",") and following != "}":
            yield following


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))

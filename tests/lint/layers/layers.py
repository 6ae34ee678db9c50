"""Checks that no import inside a crate points from a lower folder to a higher one.

    layers.py REPOSITORY

layers.toml orders the folders and files directly in a crate's `src/`, or in one of its folders. One may import only
those of lower layers. `lib.rs` or the folder's `mod.rs` is above all, so a name that it exports again must be imported
from where it is defined. Tests are not checked, and neither is `stored/`, which reads the old data of all layers.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import tomllib
import tree_sitter_rust
from tree_sitter import Language, Node, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))
STORED = "stored"
Layers = list[list[str]]


def main(repository: Path) -> int:
    places: dict[str, Layers] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    findings: list[str] = []
    for place, layers in places.items():
        crate, *folder = place.split("/")
        findings.extend(check(repository / "crates" / crate, layers, folder))
    print("\n".join(findings) or f"all imports point downwards in {', '.join(places)}")
    return 1 if findings else 0


def check(crate: Path, layers: Layers, folder: list[str]) -> Iterator[str]:
    """Yields a line for each fault. `layers` begins with the highest. `folder` is a path below `src/`."""
    source = crate.joinpath("src", *folder)
    root = "mod.rs" if folder else "lib.rs"
    height = {name: -depth for depth, layer in enumerate(layers) for name in layer}
    files = [file for file in sorted(source.rglob("*.rs")) if not is_test(file.relative_to(source))]
    modules = {file: module_of(file.relative_to(source)) for file in files if file != source / root}
    present = {module[0] for module in modules.values()} - {STORED}
    yield from (f"{source}: layers.toml does not list `{name}`" for name in sorted(present - height.keys()))
    yield from (f"{source}: layers.toml lists `{name}`, which is absent" for name in sorted(height.keys() - present))
    for file, module in modules.items():
        own = module[0]
        if own not in height:
            continue
        found = list(tokens(PARSER.parse(file.read_bytes()).root_node, 0))
        inside = [(line, path[len(folder) :]) for line, path in imports(found, folder + module) if is_in(folder, path)]
        for line, name in dict.fromkeys((line, path[0]) for line, path in inside if path[0] != STORED):
            if name not in height:
                yield f"{file}:{line}: `{own}` imports `{name}` through {root}"
            elif name != own and height[name] >= height[own]:
                yield f"{file}:{line}: `{own}` imports `{name}`, which is not below it"


def is_in(folder: list[str], path: list[str]) -> bool:
    return len(path) > len(folder) and path[: len(folder)] == folder


def is_test(file: Path) -> bool:
    return any(part == "tests" or part.endswith("_tests") for part in file.with_suffix("").parts)


def module_of(file: Path) -> list[str]:
    return [part for part in file.with_suffix("").parts if part != "mod"]


def tokens(node: Node, depth: int) -> Iterator[tuple[str, int, int]]:
    """Yields each token with its line and its number of inline modules, also in macros, without comments and tests."""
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


def imports(found: list[tuple[str, int, int]], module: list[str]) -> Iterator[tuple[int, list[str]]]:
    """Yields the line and the path from the crate's root of each name that `crate` or `super` begins."""
    texts = [text for text, _, _ in found] + [""]
    for at, (text, line, depth) in enumerate(found):
        if text not in ("crate", "$crate", "super") or texts[at + 1] != "::" or texts[at - 2 : at] == ["super", "::"]:
            continue
        supers = 0
        while texts[at + 2 * supers : at + 2 * supers + 2] == ["super", "::"]:
            supers += 1
        start = module[: len(module) + depth - supers] if supers else []
        yield from ((line, start + path) for path in paths(texts, at + 2 * max(supers, 1)))


def paths(texts: list[str], at: int) -> Iterator[list[str]]:
    """Yields `[a, b]` for `a::b`, and `[a]`, `[c, d]` and `[c, e]` for `{a, c::{d, e}}`."""
    if texts[at] != "{":
        rests = paths(texts, at + 2) if texts[at + 1] == "::" else [[]]
        yield from ([texts[at], *rest] for rest in rests)
        return
    braces = 0
    for index in range(at, len(texts) - 1):
        braces += (texts[index] == "{") - (texts[index] == "}")
        if braces == 0:
            return
        if braces == 1 and texts[index] in ("{", ",") and texts[index + 1] != "}":
            yield from paths(texts, index + 1)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))

"""Checks that no import inside the Python client points from a lower folder to a higher one, or closes a cycle.

    python_layers.py REPOSITORY

python_layers.toml orders the folders and files directly in the package. One may import only those of lower layers.
The package's `__init__.py` is above all. Inside of each folder, its files and folders must not import each other in a
cycle. Imports in functions and under `TYPE_CHECKING` count, too.
"""

import ast
import graphlib
import sys
from collections.abc import Iterator
from pathlib import Path

import tomllib

ROOT = "__init__"
Layers = list[list[str]]
Module = tuple[str, ...]
"""The path of a file in its package, without `.py`."""


def main(repository: Path) -> int:
    packages: dict[str, Layers] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    findings = [found for path, layers in packages.items() for found in check(repository / path, layers)]
    print("\n".join(findings) or f"all imports point downwards in {', '.join(packages)}")
    return 1 if findings else 0


def check(package: Path, layers: Layers) -> Iterator[str]:
    """Yields a line for each fault. `layers` begins with the highest."""
    height = {name: -depth for depth, layer in enumerate([[ROOT], *layers]) for name in layer}
    files = {file.relative_to(package).with_suffix("").parts: file for file in sorted(package.rglob("*.py"))}
    present = {module[0] for module in files}
    yield from (f"{package}: no layer has `{name}`" for name in sorted(present - height.keys()))
    yield from (f"{package}: a layer has `{name}`, which is absent" for name in sorted(height.keys() - present))
    inner: list[tuple[Module, Module]] = []
    for module, file in files.items():
        for line, candidates in imports(file, package.name, module):
            target = next((one for path in candidates for one in ((*path, ROOT), path) if one in files), None)
            if target is None:
                yield f"{file}:{line}: `{'.'.join(candidates[-1])}` is no file; import the module by its present path"
            elif target[0] == module[0]:
                inner.append((module, target))
            elif {module[0], target[0]} <= height.keys() and height[target[0]] >= height[module[0]]:
                yield f"{file}:{line}: `{module[0]}` imports `{target[0]}`, which is not below it"
    if found := cycle(inner):
        yield f"{package}: these import each other in a cycle: {', '.join(found)}"


def imports(file: Path, package: str, module: Module) -> Iterator[tuple[int, list[Module]]]:
    """Yields the line of each import from the package, and what it may mean: `from a import b` is `a.b` or else `a`."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            paths = (tuple(alias.name.split(".")) for alias in node.names)
            yield from ((node.lineno, [path[1:]]) for path in paths if path[0] == package)
        elif isinstance(node, ast.ImportFrom):
            start = (package, *module)[: -node.level] if node.level else ()
            path = (*start, *node.module.split(".")) if node.module else start
            if path[:1] == (package,):
                yield from ((node.lineno, [(*path[1:], alias.name), path[1:]]) for alias in node.names)


def cycle(edges: list[tuple[Module, Module]]) -> list[str]:
    """The members of one cycle. Each import counts in the lowest folder that has both of its ends."""
    graph = graphlib.TopologicalSorter[str]()
    for source, target in edges:
        if source != target:
            length = next(at for at in range(1, len(source) + 1) if source[:at] != target[:at])
            graph.add(".".join(source[:length]), ".".join(target[:length]))
    try:
        graph.prepare()
    except graphlib.CycleError as error:
        return sorted(set(error.args[1]))
    return []


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))

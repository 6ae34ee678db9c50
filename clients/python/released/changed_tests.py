"""Finds the tests of a release that have been changed or deleted. It reads their source, and imports nothing.

A test has changed if its own code has, or any definition that it uses, directly or not: a helper, a fixture, a class,
a constant or a whole module. A word in a string counts as a use, because tests name fixtures and workers' modules so.
Comments, docstrings, layout and unused new definitions do not count.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

Key = tuple[str, str]
"""A module, and a name at its top level."""

_IMPLICIT = "<implicit>"
"""The name of the statements that affect a whole module, such as a call or a fixture with `autouse`."""
_WHOLE = "<whole>"
"""A name that uses all definitions of its module."""
_DEFINITIONS = ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef


def changed_tests(released: Path, present: Path, prefix: str = "test_") -> list[str]:
    """Compares two folders. Returns `FILE::TEST` for the changed tests in the files whose names have the prefix."""
    old = _Folder(released)
    new = _Folder(present)
    changed = {key for key in old.code.keys() | new.code.keys() if old.code.get(key) != new.code.get(key)}
    while users := {key for key, used in old.uses.items() if key not in changed and not used.isdisjoint(changed)}:
        changed |= users
    tests = [key for key in old.tests if key in changed]
    return [f"{module}.py::{name}" for module, name in tests if module.startswith(prefix)]


class _Folder:
    def __init__(self, folder: Path) -> None:
        self.code: dict[Key, list[str | bytes]] = defaultdict(list)
        self.uses: dict[Key, set[Key]] = defaultdict(set)
        self.tests: list[Key] = []
        for path in sorted(folder.rglob("*")):
            parts = path.relative_to(folder).parts
            if path.parent == folder and path.suffix == ".py":
                for statement in _statements(path):
                    self._add(path.stem, statement)
            elif path.is_file() and "__pycache__" not in parts:
                if path.match("test_*.py"):
                    raise ValueError(f"{path} is in a subfolder, where its tests are not compared; move it up")
                self.code[Path(parts[0]).stem, _WHOLE] += ["/".join(parts), path.read_bytes()]

    def _add(self, module: str, statement: ast.stmt) -> None:
        for name in _names(statement):
            self.code[module, name].append(ast.dump(statement))
            self.uses[module, name] |= {(module, _IMPLICIT), ("conftest", _IMPLICIT), *_uses(module, statement)}
            self.uses[module, _WHOLE].add((module, name))
            if isinstance(statement, _DEFINITIONS) and name.startswith(("test_", "Test")):
                self.tests.append((module, name))


def _statements(path: Path) -> Iterator[ast.stmt]:
    """The top level of a module, without docstrings, and with one statement for each imported name."""
    tree = ast.parse(path.read_bytes(), path)
    for node in ast.walk(tree):
        if isinstance(node, (ast.Module, *_DEFINITIONS)):
            node.body = [one for one in node.body if not _is_docstring(one)]
    for statement in tree.body:
        if isinstance(statement, ast.ImportFrom):
            yield from (ast.ImportFrom(statement.module, [alias], statement.level) for alias in statement.names)
        else:
            yield statement


def _is_docstring(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)


def _names(statement: ast.stmt) -> list[str]:
    """The names that a statement defines."""
    names = []
    if isinstance(statement, _DEFINITIONS):
        names = [statement.name]
        if any("autouse" in ast.dump(decorator) for decorator in statement.decorator_list):
            names.append(_IMPLICIT)
    elif isinstance(statement, ast.Import | ast.ImportFrom):
        names = [alias.asname or alias.name.partition(".")[0] for alias in statement.names]
    elif isinstance(statement, ast.Assign | ast.AnnAssign):
        names = [one.id for one in ast.walk(statement) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)]
    if not names or names[0].startswith(("pytest_", "pytestmark", "collect_ignore", "__test__")):
        names.append(_IMPLICIT)
    return names


def _uses(module: str, statement: ast.stmt) -> Iterator[Key]:
    """The definitions that a statement may refer to. Many of them do not exist."""
    for node in ast.walk(statement):
        match node:
            case ast.Name(id=name):
                yield module, name
            case ast.arg(arg=name):
                yield from [(module, name), ("conftest", name)]
            case ast.Import(names=aliases):
                yield from ((alias.name.partition(".")[0], _WHOLE) for alias in aliases)
            case ast.ImportFrom(module=str(source)) if "." in source:
                yield source.partition(".")[0], _WHOLE
            case ast.ImportFrom(module=str(source), names=aliases):
                yield from ((source, alias.name) for alias in aliases)
            case ast.Constant(value=str(text)):
                yield "conftest", text
                for word in re.findall(r"\w+", text):
                    yield from [(module, word), (word, _WHOLE)]

"""Writes each Python block of the documents to a file of its own, for the type checkers.

A block keeps the line numbers of its page. It gets the names that it does not define from `given.pyi`. A block that
awaits at its top level becomes the body of an `async def` function.
"""

import ast
import builtins
import inspect
import re
import shutil
import subprocess
import symtable
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

PAGES = ("README.md", "docs/*.md", "clients/python/README.md")
BLOCK = re.compile(r"^( *)```python\n(.*?)^\1```", re.DOTALL | re.MULTILINE)
FILE_NAME = re.compile(r"# (\w+\.py)\n")


def main(folder: Path) -> None:
    folder.mkdir(parents=True)
    shutil.copy(Path(__file__).with_name("given.pyi"), folder)
    listed = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *PAGES]
    count = 0
    for page in subprocess.check_output(listed, text=True).splitlines():
        for line, code in blocks(Path(page).read_text()):
            program = as_program(code, line)
            name = re.sub(r"\W", "_", page.removesuffix(".md"))
            (folder / f"{name}_{line}.py").write_text(program)
            # Later blocks may import it.
            if named := FILE_NAME.match(code):
                (folder / named[1]).write_text(program)
            count += 1
    if not count:
        sys.exit("error: no Python block was found; run this at the root of the checkout")
    print(f"{count} Python blocks")


def blocks(text: str) -> Iterator[tuple[int, str]]:
    """Yields the first line of each block, and its code."""
    for found in BLOCK.finditer(text):
        yield text.count("\n", 0, found.start(2)) + 1, textwrap.dedent(found[2])


def as_program(code: str, line: int) -> str:
    if compile(code, "block", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT).co_flags & inspect.CO_COROUTINE:
        # A reader's loop may pass on a variable that exists before the block.
        code = "async def block(cursor: str | None) -> None:\n" + textwrap.indent(code, "    ")
        line -= 1
    table = symtable.symtable(code, "block", "exec")
    defined = {symbol.get_name() for symbol in table.get_symbols() if symbol.is_local()}
    missing = sorted(name for name in set(global_names(table)) - defined if not hasattr(builtins, name))
    head = f"from given import {', '.join(missing)}" if missing else ""
    return head + "\n" * max(line - 1, 1) + code


def global_names(table: symtable.SymbolTable) -> Iterator[str]:
    yield from (one.get_name() for one in table.get_symbols() if one.is_global() and one.get_name()[:2] != "__")
    for inner in table.get_children():
        yield from global_names(inner)


if __name__ == "__main__":
    main(Path(sys.argv[1]))

"""Puts generated text into its page, and turns the pages that this text mentions into links."""

import difflib
import os
import re
from pathlib import Path

from check import PARSER, headings

from .source import SourceError

MARK = re.compile(r"^<!-- Generated .*\n", re.MULTILINE)
# Code is matched first, so that a mention inside of it stays as it is.
MENTION = re.compile(r"```.*?```|`[^`]*`|\bdocs/(?:\w+/)*(?P<name>[\w-]+\.md)(?:#(?P<anchor>[\w-]+))?", re.DOTALL)


def refresh(root: Path, name: str, generated: str, *, write: bool) -> str:
    """Returns the difference between the page and what it should be. With `write`, it also corrects the page."""
    page = find(root, name)
    path, old = page.relative_to(root).as_posix(), page.read_text()
    mark = MARK.search(old)
    if not mark:
        raise SourceError(f"{path} has no line that begins with `<!-- Generated`")
    new = f"{old[: mark.end()]}\n{MENTION.sub(lambda mention: link(root, page, mention), generated)}\n"
    if write:
        page.write_text(new)
    return "".join(difflib.unified_diff(old.splitlines(True), new.splitlines(True), path, "the code", n=0))


def find(root: Path, name: str) -> Path:
    """The page with this file name. Of several, it is the one in the deepest folder."""
    found = list((root / "docs").rglob(name))
    if not found:
        raise SourceError(f"the manual has no page {name}")
    return max(found, key=lambda page: len(page.parts))


def link(root: Path, page: Path, mention: re.Match[str]) -> str:
    """The text of the link is the heading to which it leads."""
    if not mention["name"]:
        return mention[0]
    written = root / mention[0].partition("#")[0]
    target, anchor = written if written.is_file() else find(root, mention["name"]), mention["anchor"]
    # A section that has moved leaves its anchor in front of a link to its new page.
    if moved := re.search(rf'<a id="{anchor}"></a>\[[^]]*\]\(([^)#]+)#([\w-]+)\)', target.read_text()):
        target, anchor = target.parent / moved[1], moved[2]
    titles = headings(PARSER.parse(target.read_text()))
    title = titles.get(anchor or next(iter(titles), ""))
    if title is None:
        raise SourceError(f"the source mentions {mention[0]}, but that page has no such heading")
    return f"[{title}]({os.path.relpath(target, page.parent)}{f'#{anchor}' if anchor else ''})"

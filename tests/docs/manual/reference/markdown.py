"""Writes pieces of Markdown."""

import re
from collections.abc import Iterable, Sequence


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join([row(header), "|---" * len(header) + "|", *map(row, rows)])


def row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"


def escape(text: str) -> str:
    """Makes plain text safe as Markdown. A flag becomes code, and code in backticks stays as it is."""
    text = re.sub(r"(`[^`]*`)|(?<![\w-])--\w[\w-]*", lambda found: found[1] or f"`{found[0]}`", text)
    return re.sub(r"(`[^`]*`)|[<*]", lambda found: found[1] or "\\" + found[0], text)

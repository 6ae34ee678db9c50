"""Reads the steps of a page from its code blocks.

- An `sh` block has commands. The `text` or `json` block after it shows what they print. Without one they print nothing.
- A block whose first line is a comment with only a path, such as `# tasks.py` or `// src/main.rs`, is that file.

Any other block is an error, so a page has no code that is not run.
"""

import json
import re
from dataclasses import dataclass
from typing import Any

from markdown_it import MarkdownIt

FILE_NAME = re.compile(r"(?:#|//) ([\w/-]+\.\w+)\n")


class PageError(Exception):
    """A page does not work as it is written."""


@dataclass
class File:
    line: int
    path: str
    content: str


@dataclass
class Commands:
    line: int
    script: str
    shown: str = ""
    is_json: bool = False
    varies: str | None = None
    """A pattern for the parts of a shown text that differ from run to run."""

    def is_shown(self, printed: str) -> bool:
        """A shown text may end early with "…". Shown JSON may also leave out fields, as elsewhere in the manual."""
        if self.varies:
            return re.sub(self.varies, "…", self.shown) == re.sub(self.varies, "…", printed)
        if not self.is_json:
            return matches(self.shown.strip(), printed.strip())
        try:
            return matches(json.loads(self.shown), json.loads(printed))
        except json.JSONDecodeError:
            return False


Step = File | Commands


def read_steps(page: str, section: str | None = None) -> list[Step]:
    """The steps of a whole page, or those between the heading `section` and the next heading."""
    steps: list[Step] = []
    heading, without_output = None, None
    tokens = MarkdownIt("commonmark").parse(page)
    for index, token in enumerate(tokens):
        if token.type == "heading_open":
            heading = tokens[index + 1].content
        if token.type not in ("fence", "code_block") or token.map is None or section not in (None, heading):
            continue
        line = token.map[0] + 1
        if token.info == "sh":
            without_output = Commands(line, token.content)
            steps.append(without_output)
            continue
        if token.info in ("text", "json") and without_output is not None:
            without_output.shown, without_output.is_json = token.content, token.info == "json"
        elif name := FILE_NAME.match(token.content):
            steps.append(File(line, name[1], token.content))
        else:
            raise PageError(f"line {line}: this block is neither commands, nor their output, nor a file")
        without_output = None
    if not any(isinstance(step, Commands) for step in steps):
        raise PageError("there are no commands")
    return steps


def matches(shown: Any, printed: Any) -> bool:
    match shown, printed:
        case dict(), dict():
            return all(name in printed and matches(value, printed[name]) for name, value in shown.items())
        case list(), list():
            return len(shown) == len(printed) and all(map(matches, shown, printed))
        case str(), str() if shown.endswith("…"):
            return bool(printed.startswith(shown[:-1]))
    return type(shown) is type(printed) and bool(shown == printed)

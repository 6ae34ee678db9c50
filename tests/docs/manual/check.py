"""Checks the links and code fences of all Markdown files, and the pages that any file mentions.

    check.py [ROOT]

Prints one line for each fault, and exits with 1 if there is one. Files that git ignores count as absent.
"""

import posixpath
import re
import subprocess
import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from itertools import pairwise
from pathlib import Path, PurePosixPath
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

# The tests of this check contain faults.
LEFT_OUT = "tests/docs/manual/test_"
URL = re.compile(r"\w+://\S+")
MENTION = re.compile(r"(?<![\w.*$}-])(?P<path>(?:[\w.-]+/)+[\w-]+\.md)\b(?:#(?P<anchor>[\w-]+))?")
PARSER = MarkdownIt("commonmark").enable("table")


class Fault(NamedTuple):
    file: str
    line: int
    text: str


class Tags(HTMLParser):
    """Collects the attributes of all tags in a piece of HTML."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.attributes: list[tuple[str, str | None]] = []
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.attributes += attrs


class Repository:
    def __init__(self, root: Path) -> None:
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        listed = subprocess.run(command, cwd=root, check=True, stdout=subprocess.PIPE, text=True).stdout.split("\0")
        self.root = root
        self.files = {name for name in listed if (root / name).is_file()}
        self.folders = {str(folder) for name in self.files for folder in PurePosixPath(name).parents}
        # The last line needs its end, so that the lines of a code block can be counted.
        self.pages = {name: PARSER.parse(self.read(name) + "\n") for name in self.files if name.endswith(".md")}
        self.anchors = {name: anchors(tokens) for name, tokens in self.pages.items()}

    def read(self, file: str) -> str:
        """The text of a file; nothing for a binary one."""
        data = (self.root / file).read_bytes()
        return "" if b"\0" in data else data.decode(errors="replace")

    def faults(self) -> list[Fault]:
        checked = (file for file in self.files if not file.startswith(LEFT_OUT))
        return sorted(Fault(file, line, text) for file in checked for line, text in self.faults_of(file))

    def faults_of(self, file: str) -> Iterator[tuple[int, str]]:
        if file not in self.pages:
            for line, text in enumerate(self.read(file).split("\n"), 1):
                yield from ((line, fault) for fault in self.mention_faults(file, text))
            return
        yield from fence_faults(self.pages[file])
        is_in_link = False
        for line, token in leaves(self.pages[file]):
            for target in attributes(token, "href", "src"):
                yield from ((line, fault) for fault in self.link_faults(file, target))
            if token.type in ("link_open", "link_close"):
                is_in_link = token.type == "link_open"
            elif not is_in_link and token.type in ("text", "code_inline", "fence"):
                yield from ((line, fault) for fault in self.mention_faults(file, token.content))

    def link_faults(self, file: str, target: str) -> Iterator[str]:
        url = urlsplit(target)
        if url.scheme or url.netloc:
            return
        path = resolve(posixpath.dirname(file), unquote(url.path)) if url.path else file
        if path not in self.files and path not in self.folders:
            yield f"the link to {target} leads to no file"
        elif not self.has_anchor(path, unquote(url.fragment)):
            yield f"the link to {target} leads to no heading"

    def mention_faults(self, file: str, text: str) -> Iterator[str]:
        """A path may start at any folder above the file. A name without a folder is not checked."""
        if ".md" not in text:
            return
        for mention in MENTION.finditer(URL.sub("", text)):
            path = mention["path"]
            pages = self.pages.keys() & {resolve(str(folder), path) for folder in PurePosixPath(file).parents}
            if not pages:
                yield f"{path} does not exist"
            elif not any(self.has_anchor(page, mention["anchor"]) for page in pages):
                yield f"{mention[0]} names no heading"

    def has_anchor(self, path: str, anchor: str | None) -> bool:
        return not anchor or path not in self.anchors or anchor in self.anchors[path]


def main() -> None:
    faults = Repository(Path(sys.argv[1] if len(sys.argv) > 1 else ".")).faults()
    for fault in faults:
        print(f"{fault.file}:{fault.line}: {fault.text}")
    sys.exit(1 if faults else 0)


def fence_faults(tokens: list[Token]) -> Iterator[tuple[int, str]]:
    for token in tokens:
        if token.map is None:
            continue
        start, end = token.map
        lines = token.content.split("\n")
        if token.type == "fence":
            # The lines of a closed block are its content and two fences.
            if end - start != token.content.count("\n") + 2:
                yield start + 1, "the code fence is not closed"
            marks = re.compile(rf" {{0,3}}{re.escape(token.markup)}")
            for line, text in enumerate(lines, start + 2):
                if marks.match(text):
                    yield line, "text after the marks keeps this code fence from closing"
        elif token.type == "inline":
            for line, text in enumerate(lines, start + 1):
                if text.lstrip().startswith("```"):
                    yield line, "these marks open no code fence"


def leaves(tokens: list[Token]) -> Iterator[tuple[int, Token]]:
    """Each block without children, and each part of a text, with its line."""
    line = 1
    for block in tokens:
        line = block.map[0] + 1 if block.map else line
        for token in block.children or [block]:
            yield line, token
            line += token.type in ("softbreak", "hardbreak")


def anchors(tokens: list[Token]) -> set[str]:
    """The anchors of a page: those of its headings, and those that its HTML defines."""
    return headings(tokens).keys() | {name for _, token in leaves(tokens) for name in attributes(token, "id", "name")}


def headings(tokens: list[Token]) -> dict[str, str]:
    """The text of each heading by its anchor, as GitHub names it."""
    found: dict[str, str] = {}
    for opening, heading in pairwise(tokens):
        if opening.type == "heading_open":
            text = "".join(part.content for part in heading.children or [] if part.type in ("text", "code_inline"))
            anchor = slug = re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = f"{slug}-{repeats}"
            found[anchor] = text
    return found


def attributes(token: Token, *names: str) -> list[str]:
    """The values of these attributes, of a Markdown element or of the tags in a piece of HTML."""
    pairs = Tags(token.content).attributes if token.type.startswith("html_") else token.attrs.items()
    return [str(value) for name, value in pairs if name in names and value]


def resolve(folder: str, path: str) -> str:
    """A path that begins with a slash starts at the root of the repository."""
    return posixpath.normpath(posixpath.join(folder, path).lstrip("/"))


if __name__ == "__main__":
    main()

"""Reads the Rust source and the output of the binary."""

import json
import re
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

# One or more lines of a doc comment.
COMMENT = r"(?:^ *///.*\n)+"
TEST_FILE = re.compile(r"(?:^|/)(?:\w+_)?tests(?:\.rs$|/)")


class SourceError(Exception):
    """The source lacks something that a page needs. The message says what to add."""


class Binary(NamedTuple):
    path: Path

    def output(self, *arguments: str) -> str:
        # The environment is empty, because variables would change the defaults that the binary prints.
        return subprocess.check_output([self.path, *arguments], env={}, encoding="utf-8")

    def openapi(self) -> Any:
        """The description that a node serves."""
        command = [str(self.path), "dev", "--test", "--http", "127.0.0.1:0"]
        with subprocess.Popen(command, env={}, stdout=subprocess.PIPE, encoding="utf-8") as node:
            try:
                url = re.search(r"\w+://\S+", node.stdout.readline() if node.stdout else "")
                if not url:
                    raise SourceError("`quorate dev --test` has printed no address")
                direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                with direct.open(f"{url[0]}/openapi.json", timeout=60) as response:
                    return json.load(response)
            finally:
                node.terminate()


def rust_files(root: Path) -> Iterator[tuple[str, str]]:
    """The path and the text of each source file of the product, without its tests."""
    for file in sorted([*root.glob("src/**/*.rs"), *root.glob("crates/*/src/**/*.rs")]):
        path = file.relative_to(root).as_posix()
        if not TEST_FILE.search(path):
            yield path, file.read_text().partition("\nmod tests {")[0]


def comment_text(source: str) -> str:
    """The Markdown of the doc comments in a piece of source."""
    return "\n".join(re.findall(r"^ */// ?(.*)", source, re.MULTILINE))

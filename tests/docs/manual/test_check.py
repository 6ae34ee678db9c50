"""The check finds each kind of fault, and accepts what is right."""

import subprocess
import sys
from pathlib import Path

import pytest

CHECK = Path(__file__).with_name("check.py")
FILES = {
    ".gitignore": "ignored.md\n",
    "docs/ignored.md": "",
    "docs/a b.png": "\0docs/gone.md",
    "docs/page.md": "# Page\n## `[http]`: size & time\n## Twice\n## Twice\n<a id='own'></a>\n```sh\n# Comment\n```\n",
}


def faults(root: Path, file: str, text: str) -> list[str]:
    subprocess.run(["git", "init", "--quiet", root], check=True)
    for name, content in {**FILES, file: text}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(content)
    ran = subprocess.run([sys.executable, CHECK, root], capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stderr) == (1 if ran.stdout else 0, "")
    return [line.removeprefix(f"{file}:") for line in ran.stdout.splitlines()]


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("one\ntwo [x](gone.md)", "2: the link to gone.md leads to no file"),
        ("[x](Page.md)", "1: the link to Page.md leads to no file"),
        ("[x](docs/page.md)", "1: the link to docs/page.md leads to no file"),
        ("[x](ignored.md)", "1: the link to ignored.md leads to no file"),
        ("[x](../../outside)", "1: the link to ../../outside leads to no file"),
        ("![x](gone.png)", "1: the link to gone.png leads to no file"),
        ("<img src='gone.png'>", "1: the link to gone.png leads to no file"),
        ("[x][y]\n\n[y]: gone.md", "1: the link to gone.md leads to no file"),
        ("| a |\n|---|\n| [x](gone.md) |", "3: the link to gone.md leads to no file"),
        ("[x](page.md#gone)", "1: the link to page.md#gone leads to no heading"),
        ("[x](page.md#comment)", "1: the link to page.md#comment leads to no heading"),
        ("[x](page.md#twice-2)", "1: the link to page.md#twice-2 leads to no heading"),
        ("[x](#page)", "1: the link to #page leads to no heading"),
        ("text\n```sh\nls", "2: the code fence is not closed"),
        ("````\nls\n```\n", "1: the code fence is not closed"),
        ("- ```\n  ls\n\ntext", "1: the code fence is not closed"),
        ("```sh\nls\n``` ```text\nfile\n```", "3: text after the marks keeps this code fence from closing"),
        ("~~~sh\nls\n~~~text\nfile\n~~~", "3: text after the marks keeps this code fence from closing"),
        ("text\n``` ```text", "2: these marks open no code fence"),
        ("See `docs/gone.md`.", "1: docs/gone.md does not exist"),
    ],
)
def test_a_fault_of_a_page_is_found(tmp_path: Path, text: str, fault: str) -> None:
    assert faults(tmp_path, "docs/new.md", text) == [fault]


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("\n//! See docs/gone.md.", "2: docs/gone.md does not exist"),
        ('cat "$root"/docs/gone.md', "1: docs/gone.md does not exist"),
        ('include_str!("../docs/gone.md")', "1: ../docs/gone.md does not exist"),
        ("// docs/page.md#gone", "1: docs/page.md#gone names no heading"),
    ],
)
def test_a_missing_page_in_a_source_file_is_found(tmp_path: Path, text: str, fault: str) -> None:
    assert faults(tmp_path, "src/lib.rs", text) == [fault]


def test_a_right_page_has_no_fault(tmp_path: Path) -> None:
    text = """# Über
[a](page.md#http-size--time) [b](page.md#twice-1) [c](page.md#own) [d](#über) [e](../docs/) [f](/docs/page.md)
![g](a%20b.png) [gone.md](https://example.org/gone.md) `[h](gone)`

````text
```sh
[i](gone)
```
````
> ```
> ```"""
    assert faults(tmp_path, "docs/new.md", text) == []


def test_a_right_source_file_has_no_fault(tmp_path: Path) -> None:
    text = "// docs/page.md#twice, ../docs/page.md, $out/table.md, docs/*.md, https://example.org/docs/gone.md"
    assert faults(tmp_path, "src/lib.rs", text) == []

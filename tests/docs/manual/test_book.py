"""The site has everything that its pages link, forwards old addresses, and is refused if it has a fault."""

import subprocess
import sys
from pathlib import Path

import pytest

FILES = {
    "docs/SUMMARY.md": "# Summary\n\n[Manual](README.md)\n\n- [Page](part/page.md)\n",
    "docs/README.md": "# Manual\n\n[Page](part/page.md#usage)\n",
    "docs/part/page.md": "# Page\n\n## Usage\n\nUse --flag, the [example](../../example) and [this](../README.md).\n",
    "docs/old.md": '# This page has moved\n\n[Page](part/page.md)\n\n- <a id="use"></a>[Usage](part/page.md#usage)\n',
    "example/README.md": "# Example\n\n[Rules](../config/alerts.yml)\n",
    "config/alerts.yml": "groups: []\n",
    "config/unlinked.yml": "",
}


def build(root: Path, changes: dict[str, str]) -> str:
    """The errors of the build."""
    subprocess.run(["git", "init", "--quiet", root], check=True)
    for name, text in (FILES | changes).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    command = [sys.executable, Path(__file__).with_name("book.py"), root, root / "work"]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == (1 if ran.stderr else 0)
    return ran.stderr


def test_the_site_has_the_linked_files_and_the_redirects(tmp_path: Path) -> None:
    assert build(tmp_path, {}) == ""
    site = tmp_path / "work/site"
    assert "Use --flag" in (site / "docs/part/page.html").read_text()
    assert 'href="README.html"' in (site / "example/index.html").read_text()
    assert [file.name for file in (site / "config").iterdir()] == ["alerts.yml"]
    assert '"#use":"part/page.html#usage"' in (site / "docs/old.html").read_text()
    assert '"#use":"../part/page.html#usage"' in (site / "docs/old.md/index.html").read_text()
    assert "old.html" not in (site / "toc.html").read_text()


def test_the_site_forwards_the_address_of_a_page_that_is_gone(tmp_path: Path) -> None:
    moves = "# Moves.\ndocs/a/gone.md docs/part/page.md\ndocs/a/gone.md#use docs/part/page.md#usage\n"
    assert build(tmp_path, {"tests/docs/manual/redirects.txt": moves}) == ""
    folder = tmp_path / "work/site/docs/a"
    assert '"#use":"../part/page.html#usage"' in (folder / "gone.html").read_text()
    assert '"#use":"../../part/page.html#usage"' in (folder / "gone.md/index.html").read_text()


def test_pages_for_contributors_are_named_but_left_out(tmp_path: Path) -> None:
    pages = {"docs/README.md": "# Manual\n\n[Why](internals/design.md#why)\n", "docs/internals/design.md": "# Why\n"}
    assert build(tmp_path, pages) == ""
    docs = tmp_path / "work/site/docs"
    assert "Why (<code>docs/internals/design.md</code> in the repository)" in (docs / "README.html").read_text()
    assert not (docs / "internals").exists()


def test_a_link_may_lead_through_a_forwarding_page_in_any_folder(tmp_path: Path) -> None:
    forwarding = FILES["docs/old.md"].replace("part/", "")
    assert build(tmp_path, {"docs/part/old.md": forwarding, "docs/README.md": "[Use](part/old.md#use)\n"}) == ""


@pytest.mark.parametrize(
    ("file", "text", "error"),
    [
        ("docs/part/new.md", "# New\n", "does not list docs/part/new.md"),
        ("docs/new.md", "# New\n", "does not list docs/new.md"),
        ("docs/README.md", "# Manual\n\n[x](../gone.yml)\n", "the link to ../gone.yml leads to no file"),
        ("docs/README.md", "# Manual\n\n[x](part/page.md#gone)\n", "part/page.html#gone leads to no heading"),
        ("docs/README.md", "# Manual\n\nSend <code to the node.\n\nA <type> too.\n", "mdbook has found a fault"),
        (
            "docs/old.md",
            FILES["docs/old.md"].replace("#usage", "#gone"),
            "docs/old.html: the link to part/page.html#gone",
        ),
    ],
)
def test_a_fault_of_the_site_is_found(tmp_path: Path, file: str, text: str, error: str) -> None:
    assert error in build(tmp_path, {file: text})

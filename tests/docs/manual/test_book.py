"""The site has everything that its pages link, and is refused if it has a fault."""

import subprocess
import sys
from pathlib import Path

import pytest

FILES = {
    "docs/SUMMARY.md": "# Summary\n\n[Manual](README.md)\n\n- [Page](part/page.md)\n",
    "docs/README.md": "# Manual\n\n[Page](part/page.md#usage)\n",
    "docs/part/page.md": "# Page\n\n## Usage\n\nUse --flag, the [example](../../example) and [this](../README.md).\n",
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


def test_the_site_has_the_linked_files(tmp_path: Path) -> None:
    assert build(tmp_path, {}) == ""
    site = tmp_path / "work/site"
    assert "Use --flag" in (site / "docs/part/page.html").read_text()
    assert 'href="README.html"' in (site / "example/index.html").read_text()
    assert [file.name for file in (site / "config").iterdir()] == ["alerts.yml"]


def test_pages_for_contributors_are_named_but_left_out(tmp_path: Path) -> None:
    pages = {"docs/README.md": "# Manual\n\n[Why](internals/design.md#why)\n", "docs/internals/design.md": "# Why\n"}
    assert build(tmp_path, pages) == ""
    docs = tmp_path / "work/site/docs"
    assert "Why (<code>docs/internals/design.md</code> in the repository)" in (docs / "README.html").read_text()
    assert not (docs / "internals").exists()


@pytest.mark.parametrize(
    ("file", "text", "error"),
    [
        ("docs/part/new.md", "# New\n", "does not list docs/part/new.md"),
        ("docs/new.md", "# New\n", "does not list docs/new.md"),
        ("docs/README.md", "# Manual\n\n[x](../gone.yml)\n", "the link to ../gone.yml leads to no file"),
        ("docs/README.md", "# Manual\n\n[x](part/page.md#gone)\n", "part/page.html#gone leads to no heading"),
        ("docs/README.md", "# Manual\n\nSend <code to the node.\n\nA <type> too.\n", "mdbook has found a fault"),
    ],
)
def test_a_fault_of_the_site_is_found(tmp_path: Path, file: str, text: str, error: str) -> None:
    assert error in build(tmp_path, {file: text})

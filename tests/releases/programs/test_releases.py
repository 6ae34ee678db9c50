"""The list of releases agrees with the fixtures, and the checkout has a version of its own."""

from pathlib import Path

import pytest

from releases import ROOT, mismatched_fixtures, read, reused_versions

LIST = "tests/releases/releases.txt"


def test_the_version_is_not_that_of_a_release() -> None:
    assert reused_versions(ROOT) == [], "raise the version: see 'Make a release' in CONTRIBUTING.md"


def test_the_list_agrees_with_the_fixtures() -> None:
    assert mismatched_fixtures(ROOT) == []


def test_the_recorded_names_are_those_of_the_last_release() -> None:
    assert (Path(__file__).parent / "names/commit.txt").read_text().strip() == read()[-1].commit, "run record.py"


@pytest.mark.parametrize(
    ("last", "cargo", "client", "found"),
    [
        ("1.1", "1.2", "1.2", []),
        ("1.1", "1.1", "1.2", ["Cargo.toml has version 1.1, which is release b"]),
        ("1.1", "1.2", "1.0", ["clients/python/pyproject.toml has version 1.0, which is release a"]),
        ("1.0", "1.2", "1.2", ["b has version 1.0, which is release a"]),
    ],
)
def test_a_reused_version_is_noticed(last: str, cargo: str, client: str, found: list[str], tmp_path: Path) -> None:
    write(tmp_path / LIST, f"# A comment.\n1.0 a 1\n{last} b 2\n")
    write(tmp_path / "Cargo.toml", f'workspace.package.version = "{cargo}"')
    write(tmp_path / "clients/python/pyproject.toml", f'project.version = "{client}"')
    assert reused_versions(tmp_path) == found


def test_missing_and_unlisted_fixtures_are_noticed(tmp_path: Path) -> None:
    write(tmp_path / LIST, "1.0 a 1\n1.1 b 2\n")
    for name in ("b", "d", "format-2"):
        write(tmp_path / f"tests/releases/compat/{name}/expected.json", "")
    assert mismatched_fixtures(tmp_path) == [
        "compat/a is missing",
        "compat/d is not in releases.txt",
    ]


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)

"""The list of releases agrees with the records, and the checkout has a version of its own."""

from pathlib import Path

import pytest

from examples import distinct
from releases import ROOT, mismatched_records, read, reused_versions

HERE = Path(__file__).parent
LIST = "tests/releases/releases.txt"


def test_the_version_is_not_that_of_a_release() -> None:
    assert reused_versions(ROOT) == [], "raise the version: see 'Make a release' in CONTRIBUTING.md"


def test_the_list_agrees_with_the_records() -> None:
    assert mismatched_records(ROOT) == []


# The first release is recorded without a binary.
@pytest.mark.parametrize("commit", [release.commit for release in read()[1:]])
def test_the_record_is_complete(commit: str) -> None:
    """The other tests check only the parts that they find."""
    lists = ["declared-metrics", "flags", "keys", "metrics", "routes", "rust", "signatures"]
    parts = ["blocks", "cluster-config", "proto", "python", *(f"names/{name}.txt" for name in lists)]
    assert [part for part in parts if not (HERE / commit / part).exists()] == []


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


def test_missing_and_unlisted_records_are_noticed(tmp_path: Path) -> None:
    write(tmp_path / LIST, "1.0 a 1\n1.1 b 2\n")
    for name in ("a", "c"):
        write(tmp_path / f"tests/releases/released/{name}/examples/counter.rs", "")
    for name in ("b", "d", "format-2"):
        write(tmp_path / f"tests/releases/compat/{name}/expected.json", "")
    assert mismatched_records(tmp_path) == [
        "released/b is missing",
        "released/c is not in releases.txt",
        "compat/a is missing",
        "compat/d is not in releases.txt",
    ]


def test_only_exact_copies_of_programs_are_left_out(tmp_path: Path) -> None:
    for release, text in (("a", "old"), ("b", "old"), ("c", "new")):
        write(tmp_path / release / f"blocks/{release}.rs", text)
        write(tmp_path / release / "examples/app/src/main.rs", "same")
        write(tmp_path / release / "examples/app/src/lib.rs", text)
    kept = ["a/blocks/a.rs", "a/examples/app", "c/blocks/c.rs", "c/examples/app"]
    assert distinct(tmp_path, ["a", "b", "c"]) == [Path(name) for name in kept]


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)

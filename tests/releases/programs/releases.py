"""Reads tests/releases/releases.txt, and compares it with the fixtures and with the version of the checkout."""

import tomllib
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[3]


class Release(NamedTuple):
    version: str
    commit: str
    format: int


def read(root: Path = ROOT) -> list[Release]:
    """Returns the releases, oldest first."""
    lines = (root / "tests/releases/releases.txt").read_text().splitlines()
    rows = (line.split() for line in lines if line and not line.startswith("#"))
    return [Release(version, commit, int(format)) for version, commit, format in rows]


def reused_versions(root: Path) -> list[str]:
    """Reports each version that two builds share. `pip install -U` does not replace the first by the second."""
    cargo = tomllib.loads((root / "Cargo.toml").read_text())
    client = tomllib.loads((root / "clients/python/pyproject.toml").read_text())
    releases = read(root)
    versions = {release.commit: release.version for release in releases}
    versions["Cargo.toml"] = cargo["workspace"]["package"]["version"]
    versions["clients/python/pyproject.toml"] = client["project"]["version"]
    first = {release.version: release.commit for release in reversed(releases)}
    return [
        f"{name} has version {version}, which is release {first[version]}"
        for name, version in versions.items()
        if version in first and first[version] != name
    ]


def mismatched_fixtures(root: Path) -> list[str]:
    """Reports each listed release without a fixture, and each fixture that is not listed."""
    listed = {release.commit for release in read(root)}
    names = (path.parent.name for path in root.glob("tests/releases/compat/*/expected.json"))
    # The fixtures `format-*` are from builds between the releases.
    recorded = {name for name in names if not name.startswith("format-")}
    found = [f"compat/{commit} is missing" for commit in sorted(listed - recorded)]
    return found + [f"compat/{commit} is not in releases.txt" for commit in sorted(recorded - listed)]

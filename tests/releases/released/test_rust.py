"""The Rust names and signatures of each release are kept."""

from pathlib import Path

import pytest

import names
import rustdoc
import signatures
from rust_names import Crates
from rust_signatures import describe

HERE = Path(__file__).parent
ROOT = HERE.parents[2]


def releases_with(file: str) -> list[str]:
    releases = sorted(path.parents[1].name for path in HERE.glob(f"*/names/{file}"))
    assert releases, f"no release has {file}"
    return releases


def known_breaks(release: str) -> set[str]:
    """Only 5c24d06 has any. The comparison with 1fec3ed8 has no exceptions, so the list cannot excuse a new break."""
    lines = (HERE / "known-breaks.txt").read_text().splitlines() if release == "5c24d06" else []
    return {line for line in lines if line and not line.startswith("#")}


@pytest.fixture(scope="module")
def today() -> Crates:
    return Crates(rustdoc.Workspace(ROOT).document())


@pytest.mark.parametrize("release", releases_with("rust.txt"))
def test_rust_names_are_kept(release: str, today: Crates) -> None:
    missing = names.missing(names.read(HERE / release / "names/rust.txt"), today.names())
    assert not missing, "these have disappeared; keep them as deprecated names:\n" + "\n".join(missing)


@pytest.mark.parametrize("release", releases_with("signatures.txt"))
def test_rust_signatures_are_kept(release: str, today: Crates) -> None:
    released = signatures.read(HERE / release / "names/signatures.txt")
    found, known = set(signatures.breaks(released, describe(today, released))), known_breaks(release)
    new, mended = sorted(found - known), sorted(known - found)
    assert not new, "these changes break programs; see tests/releases/released/README.md:\n" + "\n".join(new)
    assert not mended, "these are no breaks any more; remove them from known-breaks.txt:\n" + "\n".join(mended)


def test_new_names_are_listed(today: Crates) -> None:
    released: names.Names = {}
    for release in releases_with("rust.txt"):
        for path, members in names.read(HERE / release / "names/rust.txt").items():
            released.setdefault(path, set()).update(members)
    found = today.new_names(released)
    listed = {line for line in (HERE / "exports.txt").read_text().splitlines() if line and not line.startswith("#")}
    unlisted, outdated = sorted(found - listed), sorted(listed - found)
    assert not unlisted, "make these private, or add them to exports.txt if users need them:\n" + "\n".join(unlisted)
    assert not outdated, "these are released or gone; remove them from exports.txt:\n" + "\n".join(outdated)

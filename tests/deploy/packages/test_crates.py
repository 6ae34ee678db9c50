"""The contents of the packaged crates. `run` sets PACKAGES and VERSION."""

import os
import tarfile
from pathlib import Path

import pytest
import tomllib

ROOT = Path(__file__).parents[3]
MANIFESTS = [ROOT / "Cargo.toml", *ROOT.glob("crates/*/Cargo.toml")]
NAMES = sorted(tomllib.loads(manifest.read_text())["package"]["name"] for manifest in MANIFESTS)
LICENCES = {"LICENSE-APACHE", "LICENSE-MIT"}
WRITTEN_BY_CARGO = {".cargo_vcs_info.json", "Cargo.lock", "Cargo.toml", "Cargo.toml.orig"}


@pytest.fixture(params=NAMES)
def files(request):
    """The files of one package, by their paths."""
    name = f"{request.param}-{os.environ['VERSION']}"
    with tarfile.open(Path(os.environ["PACKAGES"]) / f"{name}.crate") as package:
        return {member.name.removeprefix(f"{name}/"): package.extractfile(member).read() for member in package}


def test_a_package_has_the_licences(files):
    for licence in LICENCES:
        assert files.get(licence) == (ROOT / licence).read_bytes(), f"link {licence} into the crate's folder"


def test_a_package_has_metadata(files):
    package = tomllib.loads(files["Cargo.toml"].decode())["package"]
    assert {"description", "license", "readme", "rust-version", "keywords", "categories"} <= package.keys()
    assert files[package["readme"]]


def test_a_package_has_only_sources(files):
    allowed = {"src", "proto", "build.rs", "README.md"} | LICENCES | WRITTEN_BY_CARGO
    if "src/cli/init/templates.rs" in files:
        allowed.add("cluster-config")
    assert {path.split("/")[0] for path in files} <= allowed

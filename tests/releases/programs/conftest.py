import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

import processes
import rust
import sources
from releases import ROOT


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--without", choices=[patch.stem for patch in sources.PATCHES], help="leaves out this patch")


@pytest.fixture(scope="session")
def tree(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The patched files of the last release."""
    folder = tmp_path_factory.mktemp("release")
    sources.prepare(folder, [patch for patch in sources.PATCHES if patch.stem != pytestconfig.option.without])
    return folder


@pytest.fixture(scope="session")
def binary() -> Path:
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    return Path(os.environ.get("QUORATE_BIN", target / "debug/quorate")).resolve()


@pytest.fixture(scope="session")
def node(binary: Path) -> Iterator[httpx.Client]:
    with tempfile.TemporaryDirectory() as data, processes.running(binary, Path(data)) as client:
        yield client


@pytest.fixture(scope="session")
def crates() -> dict[str, Path]:
    return rust.built_crates()


@pytest.fixture(scope="session")
def program(tree: Path, crates: dict[str, Path]) -> Iterator[Path]:
    """All Rust code of the release. It is large, so it does not stay."""
    with tempfile.TemporaryDirectory() as work:
        yield rust.compile_program(tree, crates, Path(work))

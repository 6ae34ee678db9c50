import os
from pathlib import Path

import pytest

import examples
import processes

ROOT = Path(__file__).parents[3]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")

collect_ignore = examples.RELEASES


@pytest.fixture(scope="session")
def binary():
    return Path(os.environ.get("QUORATE_BIN", TARGET / "debug/quorate")).resolve()


@pytest.fixture(scope="session")
def node(binary, tmp_path_factory):
    with processes.running(binary, tmp_path_factory.mktemp("node")) as node:
        yield node


@pytest.fixture(scope="session")
def prepared():
    """The folder of the patched and completed examples. main.rs includes it."""
    work = TARGET / "tmp/released"
    examples.prepare(work)
    return work

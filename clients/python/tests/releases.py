"""The recorded releases, and their clients from git's history."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
SOURCES = "clients/python/src"
PRESENT = "present"

_LINES = (ROOT / "tests/releases/releases.txt").read_text().splitlines()
COMMITS = [line.split()[1] for line in _LINES if line.strip() and not line.startswith("#")]
"""Oldest first."""
LAST = COMMITS[-1]
WITH_MODELS = COMMITS[COMMITS.index("1fec3ed8") :]
"""The releases whose clients convert the models of pydantic."""


def sources_of(release: str, tmp_path_factory: pytest.TempPathFactory) -> str:
    """The `PYTHONPATH` that selects the client of a commit, or of this checkout."""
    if release == PRESENT:
        return str(ROOT / SOURCES)
    folder = tmp_path_factory.getbasetemp() / f"client-{release}"
    if not folder.exists():
        archive = subprocess.check_output(["git", "archive", release, SOURCES], cwd=ROOT)
        folder.mkdir()
        subprocess.run(["tar", "-xC", folder], input=archive, check=True)
    return str(folder / SOURCES)

"""Installs the Python packages that a scenario needs."""

import sys
from pathlib import Path

from harness.processes import output


def environment(folder: Path, *packages: str | Path, version: str = "") -> Path:
    """The interpreter of a virtual environment with the packages. They are installed again if `version` changes."""
    python, installed = folder / "bin/python", folder / "installed"
    if not installed.exists() or installed.read_text() != version:
        if not python.exists():
            output(sys.executable, "-m", "venv", folder)
        output(python, "-m", "pip", "install", "-q", *packages)
        installed.write_text(version)
    return python

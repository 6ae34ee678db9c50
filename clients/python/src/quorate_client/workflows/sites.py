"""Places in a workflow's code."""

from __future__ import annotations

import linecache
import sysconfig
from pathlib import Path

Site = tuple[tuple[str, int], ...]
"""The files and lines of nested calls, the innermost first."""

_OURS = str(Path(__file__).parents[1])
_ASYNCIO = str(Path(sysconfig.get_path("stdlib"), "asyncio"))
_LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))


def line_of(site: Site) -> str:
    """The innermost line of the program itself. If that is installed like a library, it is the outermost one."""
    lines = [line for line in site if not line[0].startswith((_OURS, _ASYNCIO))]
    if not lines:
        return "the workflow"
    file, number = next((line for line in lines if not line[0].startswith(_LIBRARIES)), lines[-1])
    code = linecache.getline(file, number).strip()
    return f"{file}:{number}" + (f" (`{code}`)" if code else "")

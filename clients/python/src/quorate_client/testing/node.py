"""Starts `quorate dev --test`."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import sysconfig
import tempfile
from collections.abc import Iterator


@contextlib.contextmanager
def node_in_memory() -> Iterator[str]:
    """Yields the address of a new node. The node also ends if this process is killed."""
    command = [_binary(), "dev", "--test", "--http=127.0.0.1:0", "--stop-on-stdin-eof"]
    with (
        tempfile.TemporaryFile("w+") as errors,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True) as process,
    ):
        try:
            address = re.search(r"http://\S+", process.stdout.readline() if process.stdout else "")
            if address is None:
                errors.seek(0)
                raise RuntimeError(f"`{' '.join(command)}` did not start: {errors.read()}")
            yield address[0]
        finally:
            process.kill()


def _binary() -> str:
    path = os.pathsep.join([sysconfig.get_path("scripts"), os.environ.get("PATH", "")])
    found = os.environ.get("QUORATE_BIN") or shutil.which("quorate", path=path)
    if not found:
        raise RuntimeError("tests need the command `quorate`: install the wheel quorate-server, or set QUORATE_BIN")
    return found

"""Runs a benchmark's Python app with the client of this checkout."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from harness.nodes import Nodes

from support import ROOT
from support.venvs import environment

CLIENT = ROOT / "clients/python"


class PythonApp:
    def __init__(self, program: Path, client: Path = CLIENT) -> None:
        """Installs the client. `program` defines `app`."""
        self.program = program
        self.client = client
        version = (CLIENT / "pyproject.toml").read_text()
        self.python: Path = environment(ROOT / "target/bench-client", CLIENT, version=version)

    def variables(self, nodes: Nodes) -> dict[str, str]:
        # The source of the client takes precedence over the installed copy, which may be older.
        return {"QUORATE_URL": ",".join(nodes.urls), "PYTHONPATH": str(self.client / "src")}

    def start_worker(self, nodes: Nodes, concurrency: int, wrapper: Sequence[str] = ()) -> subprocess.Popen[bytes]:
        """The worker ends with the nodes. `wrapper` is a command that starts it, such as strace."""
        command = self.python.parent / "quorate-worker", f"{self.program.stem}:app", f"--concurrency={concurrency}"
        worker: subprocess.Popen[bytes]
        worker = nodes.start("worker", *wrapper, *command, env=self.variables(nodes), cwd=self.program.parent)
        return worker

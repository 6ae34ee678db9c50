"""Runs the steps of a page in one shell, as a reader does in one terminal."""

import shlex
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from steps import Commands, File, PageError, Step

PATIENCE_SECONDS = 1800.0
"""Only a hang exceeds it. A page may compile Quorate with all its dependencies."""
LOG_LINES = 20


def run_steps(
    steps: Sequence[Step],
    folder: Path,
    environment: Mapping[str, str],
    *,
    has_network: bool = False,
    logs: Path | None = None,
) -> dict[str, str]:
    """Returns the environment after the last step. Raises `PageError` at the first step that differs from the page.

    The shell has a process namespace of its own, so all that it has started ends with it. Without `has_network` it
    also has its own loopback interface, on which the ports of the page are free. An error quotes the log files in
    `logs`, or else those in `folder`.
    """
    with tempfile.TemporaryDirectory() as temporary:
        records = Path(temporary)
        script = ["set -euo pipefail", *([] if has_network else ["ip link set lo up"])]
        script += [script_of(step, records / str(number)) for number, step in enumerate(steps)]
        script += [f"env -0 > {shlex.quote(str(records / 'environment'))}"]
        (records / "script").write_text("\n".join(script))

        command = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"]
        command += [*([] if has_network else ["--net"]), "bash", str(records / "script")]
        with (records / "errors").open("w") as errors:
            try:
                status = subprocess.call(
                    command,
                    cwd=folder,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stderr=errors,
                    timeout=PATIENCE_SECONDS,
                )
                ending = f"exited with {status}"
            except subprocess.TimeoutExpired:
                ending = f"did not end within {PATIENCE_SECONDS:.0f} s"

        for number, step in enumerate(steps):
            if fault := fault_of(step, records / str(number), ending):
                files = [records / "errors", *sorted((logs or folder).glob("**/*.log"))]
                raise PageError("\n".join([f"line {step.line}: {fault}", *map(end_of, files)]))
        variables = (records / "environment").read_text().split("\0")[:-1]
        return dict(variable.split("=", 1) for variable in variables)


def script_of(step: Step, record: Path) -> str:
    """The step's output goes into the file `record`. A second file marks its end."""
    path = shlex.quote(str(record))
    if isinstance(step, File):
        return f"printf %s {shlex.quote(step.content)} > {step.path}\n: > {path}.done"
    return f"{{\n{step.script}}} > {path}\n: > {path}.done"


def fault_of(step: Step, record: Path, ending: str) -> str | None:
    printed = record.read_text() if record.exists() else ""
    if not record.with_suffix(".done").exists():
        return f"the shell {ending} in this block, which printed:\n{printed}"
    if isinstance(step, Commands) and not step.is_shown(printed):
        return f"the page shows:\n{step.shown}\nbut the commands printed:\n{printed}"
    return None


def end_of(log: Path) -> str:
    return "\n".join([f"--- the end of {log.name}", *log.read_text(errors="replace").splitlines()[-LOG_LINES:]])

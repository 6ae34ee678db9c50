"""`examples/python-chaos` under `quorate chaos`, with and without its mistake."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

EXAMPLE = Path(__file__).parents[3] / "examples/python-chaos"


def run_example(folder: Path, **variables: str) -> tuple[subprocess.CompletedProcess[str], dict[str, Any]]:
    """Returns the ended command, and the verdicts of its report by name."""
    shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    ended = subprocess.run(
        [os.environ["QUORATE_BIN"], "chaos", "--plan", "chaos.toml", "--seed", "1"],
        cwd=folder,
        env=os.environ | {"PATH": path, "TMPDIR": str(folder)} | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    print(ended.stdout, ended.stderr)
    report = json.loads((folder / "chaos-report/report.json").read_text())
    return ended, {verdict["invariant"]: verdict for verdict in report["verdicts"]}


def test_task_that_is_safe_to_repeat_passes(tmp_path: Path) -> None:
    ended, verdicts = run_example(tmp_path)
    assert ended.returncode == 0
    assert verdicts["check-passes"]["output"].endswith("invoices was paid once\n")


def test_task_that_is_not_safe_to_repeat_fails_the_check(tmp_path: Path) -> None:
    ended, verdicts = run_example(tmp_path, MISTAKE="1")
    assert ended.returncode == 1
    assert "the check ended with exit code 1: paid more than once: inv_" in ended.stderr.splitlines()[-1]
    assert [name for name, verdict in verdicts.items() if verdict["violations"]] == ["check-passes"]

"""Under `quorate chaos`, no write exists that the client or HAProxy has called refused. Needs `haproxy`."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

from harness.ports import free_ports

from conftest import BINARY

LOAD = Path(__file__).with_name("refused_load.py")


def refusals_checked(folder: Path, plan: str, *arguments: str) -> int:
    """Returns the number of refused writes that a passed run has looked up."""
    (folder / "plan.toml").write_text(f"shards = 4\nseed = 1\n{plan}")
    load = shlex.join([sys.executable, str(LOAD), *arguments])
    ended = subprocess.run(
        [BINARY, "chaos", "--plan", "plan.toml", "--load", load],
        cwd=folder,
        env=os.environ | {"PATH": f"{os.environ['PATH']}:/usr/sbin", "TMPDIR": str(folder)},
        capture_output=True,
        text=True,
        check=False,
    )
    print(ended.stdout, ended.stderr)
    assert ended.returncode == 0
    verdicts = json.loads((folder / "chaos-report/report.json").read_text())["verdicts"]
    return sum(verdict["checked"] for verdict in verdicts if verdict["invariant"] == "refused-writes-absent")


def test_no_write_exists_that_haproxy_has_refused(tmp_path: Path) -> None:
    # The writes in progress lose their answers. While no node runs, HAProxy can only refuse new ones.
    plan = 'duration = "5s"\n[[fault]]\nat = "1s"\nlasts = "3s"\nkind = "kill-all"\n'
    assert refusals_checked(tmp_path, plan, "haproxy", f"127.0.0.1:{free_ports(1)}") > 0


def test_no_write_exists_that_the_client_has_called_refused(tmp_path: Path) -> None:
    # The writes in progress lose their answers. The client's only node then refuses new ones.
    plan = 'duration = "10s"\n[[fault]]\nat = "1s"\nlasts = "9s"\nkind = "partition"\nnode = 1\n'
    assert refusals_checked(tmp_path, plan, "client") > 0

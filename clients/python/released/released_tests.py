"""Runs the tests of the last release that have been changed or deleted, in their released form, with today's client.

They run in a copy of the release, so they also have its helpers, examples and documents. The tests in differences.txt
must fail, those in flaky.txt do not run, and all others must pass. This module is also the plugin that tells pytest so.
It needs git's history.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from changed_tests import changed_tests

HERE = Path(__file__).resolve().parent
CLIENT = "clients/python"
PROCESSES_MAX = 3
"""As in `clients/python/test`."""
TESTS_PER_PROCESS = 20
"""Each further process needs its own cluster, which is too costly for a few tests."""


def run(checkout: Path, *, nightly: bool = False) -> bool:
    """True if the released tests have the expected outcomes."""
    commit = _lines(checkout / "tests/releases/releases.txt")[-1].split()[1]
    listed, flaky = (_listed(checkout, name, nightly=nightly) for name in ("differences.txt", "flaky.txt"))
    with tempfile.TemporaryDirectory(prefix="quorate-released-") as folder:
        client = _copy_release(checkout, commit, Path(folder))
        tests = changed_tests(client / "tests", checkout / CLIENT / "tests", "nightly_" if nightly else "test_")
        print(f"{len(tests)} tests of {commit} have been changed or deleted", flush=True)
        stale = [test for test in listed if test.partition("[")[0] not in tests]
        stale += [test for test in flaky if test not in tests]
        if stale:
            print(_stale(stale), file=sys.stderr)
            return False
        for test in flaky:
            print(f"{test} does not run in its released form, because flaky.txt lists it", flush=True)
        tests = [test for test in tests if test not in flaky]
        return not tests or _run_tests(client, tests, listed)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--differences", type=json.loads, help="the tests that must fail, as a JSON list")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Runs before `-m` removes tests, so it sees all of them."""
    for test in config.getoption("differences"):
        cases = [item for item in items if f"tests/{test}" in (item.nodeid, item.nodeid.partition("[")[0])]
        if not cases:
            raise pytest.UsageError(_stale([test]))
        for case in cases:
            case.add_marker(pytest.mark.xfail(strict=True, reason="differences.txt says that this test fails"))


def _run_tests(client: Path, tests: list[str], listed: list[str]) -> bool:
    command = [sys.executable, "-m", "pytest", "-p", "released_tests", f"--differences={json.dumps(listed)}"]
    # A release has this module, too. Its `pythonpath` must not select that copy.
    command += ["-o", "pythonpath=", "-rfEs", *(f"tests/{test}" for test in tests)]
    rounds: list[list[str]] = [[]]
    if (processes := min(PROCESSES_MAX, len(tests) // TESTS_PER_PROCESS)) > 1:
        rounds = [["-m", "alone"], ["-m", "not alone", f"-n{processes}", "--dist=loadfile", "--max-worker-restart=0"]]
    environment = os.environ | {"PYTHONPATH": str(HERE)}
    statuses = {subprocess.call(command + options, cwd=client, env=environment) for options in rounds}
    return statuses - {pytest.ExitCode.NO_TESTS_COLLECTED} == {pytest.ExitCode.OK}


def _copy_release(checkout: Path, commit: str, folder: Path) -> Path:
    """Returns the folder of the client in the copy. Its source is that of the checkout."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=checkout)
    subprocess.run(["tar", "-xC", folder], input=archive, check=True)
    shutil.rmtree(folder / CLIENT / "src")
    (checkout / CLIENT / ".mypy_cache").mkdir(exist_ok=True)
    for shared in (".git", f"{CLIENT}/src", f"{CLIENT}/.mypy_cache"):
        (folder / shared).symlink_to(checkout / shared)
    return folder / CLIENT


def _listed(checkout: Path, name: str, *, nightly: bool) -> list[str]:
    tests = []
    for line in _lines(checkout / CLIENT / "released" / name):
        test, _, reason = line.partition(" # ")
        if not reason:
            raise SystemExit(f"error: {name} needs a reason after `{line}`, as in `TEST # REASON`")
        tests.append(test.strip())
    return [test for test in tests if test.startswith("nightly_") == nightly]


def _lines(path: Path) -> list[str]:
    lines = map(str.strip, path.read_text().splitlines())
    return [line for line in lines if line and not line.startswith("#")]


def _stale(tests: list[str]) -> str:
    return f"remove these entries, because the last release has no such changed test: {', '.join(tests)}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nightly", action="store_true", help="compare the files nightly_*.py, not test_*.py")
    if not run(HERE.parents[2], nightly=parser.parse_args().nightly):
        sys.exit(f"error: restore the released behaviour, or correct {CLIENT}/released/differences.txt")

"""Each allowed break has its upgrade step in the changelog, and really is a break."""

import subprocess
import sys
from pathlib import Path

import pytest

import releases
from sources import HERE, PATCHES, step_fault

CHANGELOG = "# Changelog\n\n## {}\n\n- Remove the\n  key `a`.\n\n## 0.0.1\n\n- Remove the key `b`.\n"


def test_the_changelog_has_the_step_of_each_patch() -> None:
    changelog = (releases.ROOT / "CHANGELOG.md").read_text()
    assert {patch.name: fault for patch in PATCHES if (fault := step_fault(patch.read_text(), changelog))} == {}


@pytest.mark.parametrize(
    ("patch", "version", "is_accepted"),
    [
        ("Step: Remove the key `a`.\n", "99.0.0 (unreleased)", True),
        ("Step: Remove the key `a`.\n", releases.read()[-1].version, False),
        ("Step: Remove the key `b`.\n", "99.0.0", False),
        ("Step: \n", "99.0.0", False),
        ("--- a/prose.rs\n", "99.0.0", False),
    ],
)
def test_only_a_step_of_the_next_release_counts(patch: str, version: str, is_accepted: bool) -> None:
    assert (step_fault(patch, CHANGELOG.format(version)) is None) == is_accepted


def test_no_patch_is_needless() -> None:
    assert [patch.name for patch in PATCHES if not is_needed(patch)] == [], "the checks pass without these patches"


def is_needed(patch: Path) -> bool:
    command = [sys.executable, "-m", "pytest", "-qx", "--tb=short", f"--without={patch.stem}", "test_programs.py"]
    return subprocess.run(command, cwd=HERE, check=False).returncode == pytest.ExitCode.TESTS_FAILED

"""Takes the programs of the last release from git, and patches them as the changelog tells their authors to."""

import re
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

import releases
from releases import ROOT

HERE = Path(__file__).parent
PATCHES = sorted(HERE.glob("patches/*.patch"))
RELEASED = ["README.md", "docs", "examples", "clients/python/README.md", "cluster-config", "proto", "Cargo.toml"]
# It has the names that the Python blocks take for granted.
GIVEN = "tests/docs/examples/given.pyi"


def unpack(tree: Path, *paths: str) -> None:
    """Writes the user's files of the last release, and these further paths."""
    commit = releases.read()[-1].commit
    archive = subprocess.check_output(["git", "archive", commit, *RELEASED, *paths, ":!docs/internals"], cwd=ROOT)
    subprocess.run(["tar", "-xC", tree], input=archive, check=True)


def prepare(tree: Path, patches: Iterable[Path]) -> None:
    """The paths of a patch begin at `tree`, which also gets names/ and prose.rs."""
    unpack(tree, GIVEN)
    shutil.copytree(HERE / "names", tree / "names")
    shutil.copy(HERE / "prose.rs", tree)
    subprocess.run(["git", "init", "--quiet", tree], check=True)
    for patch in patches:
        subprocess.run(["git", "apply", "--unidiff-zero", patch], cwd=tree, check=True)


def pages(tree: Path) -> list[Path]:
    return sorted(tree.glob("**/*.md"))


def step_fault(patch: str, changelog: str) -> str | None:
    """A patch begins with `Step: TEXT`, and the newest section of the changelog has that text."""
    step = re.match(r"Step: (\S.*)\n", patch)
    if not step:
        return "the patch does not begin with `Step: ` and its upgrade step"
    newest = re.split(r"^## ", changelog, flags=re.MULTILINE)[1]
    if newest.split()[0] == releases.read()[-1].version or step[1] not in " ".join(newest.split()):
        return f"CHANGELOG.md does not have this step for the next release: {step[1]}"
    return None

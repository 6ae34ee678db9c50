"""Installs Quorate as the README says, and then follows each page in an empty folder.

    follow.py [PAGE...]

The folders are outside of the checkout, so Cargo finds neither its lock file nor its settings. The folder of a page
that fails is kept.
"""

import os
import re
import shutil
import sys
import tempfile
import time
from pathlib import Path

from shell import run_steps
from steps import Commands, PageError, Step, read_steps

ROOT = Path(__file__).resolve().parents[3]
PAGES = {
    "README.md": None,
    "tutorial-python.md": None,
    "tutorial-rust.md": None,
    "tutorial-shop.md": None,
    "python.md": "A first task",
}
"""The name of each page, and its section that is followed. `None` stands for the whole page."""
ONLINE_PAGES = {"tutorial-rust.md"}
"""Cargo asks the registry for the newest versions, as it does for a reader. So their ports must be free."""
DEMO_VARIES = r"\b(ord_|pay_|chaos-)\w+ *|\b(now|still)\b|\d+"
"""The ids, nodes and figures in the output of the demo."""


def main() -> None:
    names = sys.argv[1:] or list(PAGES)
    if unknown := set(names) - set(PAGES):
        sys.exit(f"error: no page {', '.join(sorted(unknown))}; there are {', '.join(PAGES)}")
    began = time.monotonic()
    try:
        environment = run_steps(installation(), ROOT, first_environment() | install_settings(), has_network=True)
    except PageError as error:
        sys.exit(f"the installation in README.md failed: {error}")
    print(f"tutorials: the installation passed in {time.monotonic() - began:.0f} s", flush=True)
    passed = [follow(name, environment) for name in names]
    sys.exit(0 if all(passed) else 1)


def follow(name: str, environment: dict[str, str]) -> bool:
    folder = Path(tempfile.mkdtemp(prefix="quorate-reader-"))
    environment = environment | {"TMPDIR": str(folder)}
    began = time.monotonic()
    try:
        if name == "README.md":
            run_steps(steps_of(name), ROOT, environment, logs=folder)
        else:
            run_steps(steps_of(name), folder, environment | app_settings(), has_network=name in ONLINE_PAGES)
    except PageError as error:
        print(f"tutorials: {name} failed in {folder}: {error}", flush=True)
        return False
    shutil.rmtree(folder)
    print(f"tutorials: {name} passed in {time.monotonic() - began:.0f} s", flush=True)
    return True


def readme_steps(root: Path) -> list[Step]:
    """Leaves out `cargo test`, which is a stage of CI, and the Rust program, which that command runs."""
    page = (root / "README.md").read_text()
    tested = re.compile(r"^```(sh\ncargo test|rust\n.*?)\n```$", re.MULTILINE | re.DOTALL)
    steps = read_steps(tested.sub(lambda block: "\n" * block[0].count("\n"), page))
    for step in steps:
        if isinstance(step, Commands) and step.script == "cargo run -- demo\n":
            step.varies = DEMO_VARIES
    return steps


def installs(step: Step) -> bool:
    return isinstance(step, Commands) and bool(re.search("cargo (build|install)|pip install", step.script))


def installation() -> list[Step]:
    """Adds `--debug`, as the README suggests. `tests/deploy/packages/run install` runs the command without it."""
    steps = [step for step in readme_steps(ROOT) if installs(step)]
    for step in steps:
        if isinstance(step, Commands):
            step.script = step.script.replace("cargo install", "cargo install --debug")
    return steps


def steps_of(name: str, root: Path = ROOT) -> list[Step]:
    if name == "README.md":
        return [step for step in readme_steps(root) if not installs(step)]
    pages = list((root / "docs").rglob(name))
    if len(pages) != 1:
        raise PageError(f"docs/ has {len(pages)} pages of this name")
    return read_steps(pages[0].read_text(), PAGES[name])


def first_environment() -> dict[str, str]:
    """The environment of a reader who has set nothing for Quorate."""
    return {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}


def install_settings() -> dict[str, str]:
    """These keep the installed program out of the user's own folder of programs."""
    root = ROOT / "target/installed"
    return {"CARGO_INSTALL_ROOT": str(root), "PATH": f"{root}/bin:{os.environ['PATH']}"}


def app_settings() -> dict[str, str]:
    """These make the build of a reader's app quicker. They do not change the versions that Cargo chooses."""
    return {
        # Programs go where the pages say, and compiled dependencies stay for the next run.
        "CARGO_TARGET_DIR": "target",
        "CARGO_BUILD_BUILD_DIR": str(ROOT / "target"),
        "CARGO_PROFILE_DEV_DEBUG": "false",
        "CARGO_INCREMENTAL": "0",
    }


if __name__ == "__main__":
    main()

"""Installs Quorate as the README says, and then follows each page in an empty folder.

    follow.py [PAGE...]

The folders stay in target/tutorials/checkout/readers until the next run.
"""

import os
import shutil
import sys
import time
from pathlib import Path

from shell import run_steps
from steps import PageError, Step, read_steps

ROOT = Path(__file__).resolve().parents[2]
PAGES = {
    "README.md": None,
    "tutorial-python.md": None,
    "tutorial-rust.md": None,
    "tutorial-shop.md": None,
    "python.md": "A first task",
}
"""The name of each page, and its section that is followed. `None` stands for the whole page."""


def main() -> None:
    names = sys.argv[1:] or list(PAGES)
    if unknown := set(names) - set(PAGES):
        sys.exit(f"error: no page {', '.join(sorted(unknown))}; there are {', '.join(PAGES)}")
    checkout = ROOT / "target/tutorials/checkout"
    link_checkout(checkout)
    began = time.monotonic()
    try:
        environment = run_steps(installation(), checkout, first_environment(checkout), has_network=True)
    except PageError as error:
        sys.exit(f"the installation in README.md failed: {error}")
    print(f"tutorials: the installation passed in {time.monotonic() - began:.0f} s", flush=True)
    passed = [follow(name, checkout / "readers" / Path(name).stem, environment) for name in names]
    sys.exit(0 if all(passed) else 1)


def follow(name: str, folder: Path, environment: dict[str, str]) -> bool:
    folder.mkdir(parents=True)
    began = time.monotonic()
    try:
        run_steps(steps_of(name), folder, environment | {"TMPDIR": str(folder)})
    except PageError as error:
        print(f"tutorials: {name} failed: {error}", flush=True)
        return False
    print(f"tutorials: {name} passed in {time.monotonic() - began:.0f} s", flush=True)
    return True


def installation() -> list[Step]:
    return read_steps((ROOT / "README.md").read_text(), "Installation")


def steps_of(name: str) -> list[Step]:
    if name == "README.md":
        installed = installation()
        return [step for step in read_steps((ROOT / name).read_text()) if step not in installed]
    pages = list((ROOT / "docs").rglob(name))
    if len(pages) != 1:
        raise PageError(f"docs/ has {len(pages)} pages of this name")
    return read_steps(pages[0].read_text(), PAGES[name])


def link_checkout(checkout: Path) -> None:
    """Makes a second checkout from links to the first one.

    Cargo reuses a workspace's crates only for a package of a workspace with the same layout. `cargo new` in a folder
    below this checkout joins its workspace. It changes the manifest and the lock file, so those are copies.
    """
    shutil.rmtree(checkout, ignore_errors=True)
    checkout.mkdir(parents=True)
    for entry in ROOT.iterdir():
        if entry.name in ("Cargo.toml", "Cargo.lock"):
            shutil.copy2(entry, checkout)
        elif entry.name not in ("target", ".git"):
            (checkout / entry.name).symlink_to(entry)


def first_environment(checkout: Path) -> dict[str, str]:
    """The environment of a reader who has set nothing for Quorate, but for the variable that a tutorial asks for."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
    return environment | {
        "CHECKOUT": str(checkout),
        # Programs go where the pages say, and all else is shared with the main build. Cargo 1.90 ignores the second
        # variable, and compiles everything again.
        "CARGO_TARGET_DIR": "target",
        "CARGO_BUILD_BUILD_DIR": os.environ.get("CARGO_TARGET_DIR", str(ROOT / "target")),
        "CARGO_NET_OFFLINE": "true",
    }


if __name__ == "__main__":
    main()

"""Fails if rustdoc warns about a library of the workspace.

`cargo doc` would check all dependencies again. So this script calls rustdoc itself, with the libraries of `cargo build`.
"""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.libraries import UNSTABLE, Libraries, extern_arguments


def main() -> None:
    # The benchmarks would add features to the dependencies of all crates.
    libraries = Libraries(Path(__file__).resolve().parents[2], "--workspace", "--exclude=quorate-benches", "--lib")
    members = [package for package in libraries.metadata["workspace_members"] if package in libraries.builds]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        passed = list(pool.map(partial(has_no_warning, libraries), members))
    print(f"rustdoc: {sum(passed)} of {len(passed)} libraries have no warning")
    sys.exit(0 if passed and all(passed) else 1)


def has_no_warning(libraries: Libraries, package: str) -> bool:
    [build] = libraries.builds[package]
    target = build["target"]
    # JSON is quicker to write than HTML. `--check` writes nothing, but misjudges a link to a function and its module.
    command = ["rustdoc", "-Zunstable-options", "--output-format=json", "--output=-", "--document-hidden-items"]
    is_macro = "proc-macro" in target["kind"]
    kind = ["--crate-type=proc-macro", "--extern=proc_macro"] if is_macro else ["--crate-type=lib"]
    command += ["-Dwarnings", *kind]
    command += [target["src_path"], f"--crate-name={target['name']}", f"--edition={target['edition']}"]
    command += [f'--cfg=feature="{feature}"' for feature in build["features"]]
    command += extern_arguments(libraries.dependencies(package))
    environment = os.environ | cargo_variables(libraries, package) | UNSTABLE
    return subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, check=False).returncode == 0


def cargo_variables(libraries: Libraries, package: str) -> dict[str, str]:
    """The variables of Cargo that the sources and their macros read."""
    [manifest] = (one for one in libraries.metadata["packages"] if one["id"] == package)
    return {
        **{f"CARGO_PKG_{key.upper()}": manifest[key] or "" for key in ("name", "version", "description", "license")},
        "CARGO_MANIFEST_DIR": str(Path(manifest["manifest_path"]).parent),
        "OUT_DIR": libraries.out_dirs.get(package, ""),
    }


if __name__ == "__main__":
    main()

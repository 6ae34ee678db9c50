"""Runs rustdoc with JSON output on the libraries of a workspace.

`cargo doc` would replace the fingerprints of its HTML. So Cargo only checks the libraries, with the artifacts that
`cargo doc --no-deps` uses, too. This module then calls rustdoc itself.
"""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any


def run(arguments: list[str], output: Path, environment: dict[str, str]) -> None:
    """Writes the JSON of one crate into the folder `output`."""
    options = ["-Zunstable-options", "--output-format=json", "--document-hidden-items", "--cap-lints=allow"]
    # JSON is unstable. Cargo must not get this variable: build scripts that see it run again.
    environment = {**os.environ, **environment, "RUSTC_BOOTSTRAP": "1"}
    subprocess.run(["rustdoc", "--crate-type=lib", *options, *arguments, "-o", output], env=environment, check=True)


class Workspace:
    """A workspace whose libraries Cargo has checked."""

    def __init__(self, root: Path) -> None:
        host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
        [self.metadata] = cargo(root, "metadata", "--format-version=1", f"--filter-platform={host}")
        # The benchmarks would add features to the dependencies of all crates.
        packages = ["--workspace", "--exclude=quorate-benches"]
        messages = cargo(root, "check", *packages, "--lib", "--message-format=json-render-diagnostics")
        self.libraries = {message["package_id"]: message for message in messages if is_library(message)}
        self.out_dirs = {message["package_id"]: message["out_dir"] for message in messages if "out_dir" in message}

    def document(self) -> list[Path]:
        """Returns the JSON file of each library."""
        members = [id for id in self.metadata["workspace_members"] if id in self.libraries]
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            return list(pool.map(self.document_library, members))

    def document_library(self, id: str) -> Path:
        library = self.libraries[id]
        target, checked = library["target"], Path(library["filenames"][0])
        file = Path(self.metadata["target_directory"], "released/rustdoc", checked.stem, f"{target['name']}.json")
        if not file.exists() or file.stat().st_mtime < max(checked.stat().st_mtime, Path(__file__).stat().st_mtime):
            arguments = [target["src_path"], f"--crate-name={target['name']}", f"--edition={target['edition']}"]
            arguments += [f'--cfg=feature="{feature}"' for feature in library["features"]]
            run([*arguments, f"-Ldependency={checked.parent}", *self.externs(id)], file.parent, self.environment(id))
        return file

    def externs(self, id: str) -> list[str]:
        [node] = (node for node in self.metadata["resolve"]["nodes"] if node["id"] == id)
        return [
            f"--extern={dependency['name']}={self.libraries[dependency['pkg']]['filenames'][0]}"
            for dependency in node["deps"]
            if dependency["pkg"] in self.libraries and any(use["kind"] is None for use in dependency["dep_kinds"])
        ]

    def environment(self, id: str) -> dict[str, str]:
        """The variables of Cargo that the sources and their macros read."""
        [package] = (package for package in self.metadata["packages"] if package["id"] == id)
        return {
            **{f"CARGO_PKG_{key.upper()}": package[key] or "" for key in ("name", "version", "description", "license")},
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "OUT_DIR": self.out_dirs.get(id, ""),
        }


def cargo(root: Path, *arguments: str) -> list[Any]:
    output = subprocess.check_output(["cargo", *arguments, "--quiet", "--locked"], cwd=root)
    return [json.loads(line) for line in output.splitlines()]


def is_library(message: Any) -> bool:
    """True for a macro or a checked library. The dependencies of build scripts are compiled to `.rlib` instead."""
    if message["reason"] != "compiler-artifact":
        return False
    return "proc-macro" in message["target"]["kind"] or all(name.endswith(".rmeta") for name in message["filenames"])

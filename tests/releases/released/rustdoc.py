"""Runs rustdoc with JSON output on the libraries of a workspace.

`cargo doc` would check all dependencies again. So this module calls rustdoc itself, with the libraries of
`cargo build`. A warning of rustdoc about one of them is an error.
"""

import json
import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# JSON is unstable. Cargo must not get this variable: build scripts that see it run again.
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}


def run(arguments: list[str], output: Path, environment: dict[str, str], lints: str = "--cap-lints=allow") -> None:
    """Writes the JSON of one crate into the folder `output`."""
    options = ["-Zunstable-options", "--output-format=json", "--document-hidden-items", lints]
    environment = os.environ | environment | UNSTABLE
    subprocess.run(["rustdoc", "--crate-type=lib", *options, *arguments, "-o", output], env=environment, check=True)


class Workspace:
    """A workspace whose libraries Cargo has built."""

    def __init__(self, root: Path) -> None:
        host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
        [self.metadata] = cargo(root, "metadata", "--format-version=1", f"--filter-platform={host}")
        # The benchmarks would add features to the dependencies of all crates.
        packages = ["--workspace", "--exclude=quorate-benches"]
        messages = cargo(root, "build", *packages, "--lib", "--message-format=json-render-diagnostics")
        # A package that a build script uses, too, can have two builds.
        self.libraries: dict[str, list[Any]] = {}
        for message in filter(is_library, messages):
            self.libraries.setdefault(message["package_id"], []).append(message)
        self.out_dirs = {message["package_id"]: message["out_dir"] for message in messages if "out_dir" in message}

    def document(self) -> list[Path]:
        """Returns the JSON file of each library."""
        members = [id for id in self.metadata["workspace_members"] if id in self.libraries]
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            return list(pool.map(self.document_library, members))

    def document_library(self, id: str) -> Path:
        [library] = self.libraries[id]
        target, built = library["target"], file_of(library)
        file = Path(self.metadata["target_directory"], "released/rustdoc", built.stem, f"{target['name']}.json")
        if not file.exists() or file.stat().st_mtime < max(built.stat().st_mtime, Path(__file__).stat().st_mtime):
            arguments = [target["src_path"], f"--crate-name={target['name']}", f"--edition={target['edition']}"]
            arguments += [f'--cfg=feature="{feature}"' for feature in library["features"]]
            arguments += [f"-Ldependency={built.parent}", *self.externs(id, built)]
            try:
                run(arguments, file.parent, self.environment(id), "-Dwarnings")
            except subprocess.CalledProcessError:
                file.unlink(missing_ok=True)
                raise
        return file

    def externs(self, id: str, built: Path) -> Iterator[str]:
        """The arguments for those builds of its dependencies that a library was compiled with."""
        [node] = (node for node in self.metadata["resolve"]["nodes"] if node["id"] == id)
        used = subprocess.check_output(["rustc", "-Zls=root", built], env=os.environ | UNSTABLE, text=True)
        for dependency in node["deps"]:
            files = [file_of(library) for library in self.libraries.get(dependency["pkg"], [])]
            if files and any(use["kind"] is None for use in dependency["dep_kinds"]):
                file = next((file for file in files if file.stem.removeprefix("lib") in used), files[0])
                yield f"--extern={dependency['name']}={file}"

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
    return bool(message["reason"] == "compiler-artifact" and message["target"]["kind"] != ["custom-build"])


def file_of(library: Any) -> Path:
    """The metadata of a library, or the shared object of a macro."""
    names = library["filenames"]
    return Path(next((name for name in names if name.endswith(".rmeta")), names[0]))

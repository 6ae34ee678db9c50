"""Finds the libraries that Cargo has built, so that rustc and rustdoc can use them without another build."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

# Cargo must not get this variable: build scripts that see it run again.
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}
LIBRARY_KINDS = {"lib", "rlib", "proc-macro"}


class Libraries:
    """The libraries that `cargo build` with these arguments has built. A package is named by Cargo's id."""

    def __init__(self, root: Path, *arguments: str) -> None:
        host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
        [self.metadata] = cargo(root, "metadata", "--format-version=1", f"--filter-platform={host}")
        messages = cargo(root, "build", *arguments, "--message-format=json-render-diagnostics")
        # A package that a build script uses, too, can have two builds.
        self.builds: dict[str, list[Any]] = {}
        for message in filter(is_library, messages):
            self.builds.setdefault(message["package_id"], []).append(message)
        self.out_dirs = {message["package_id"]: message["out_dir"] for message in messages if "out_dir" in message}

    def file(self, package: str) -> Path:
        [build] = self.builds[package]
        return file_of(build)

    def dependencies(self, package: str, *, with_dev: bool = False) -> dict[str, Path]:
        """The file of each dependency by its name. Of two builds, it is the one that the package was compiled with."""
        [node] = (node for node in self.metadata["resolve"]["nodes"] if node["id"] == package)
        used = subprocess.check_output(["rustc", "-Zls=root", self.file(package)], env=os.environ | UNSTABLE, text=True)
        kinds = (None, "dev") if with_dev else (None,)
        found = {}
        for dependency in node["deps"]:
            files = [file_of(build) for build in self.builds.get(dependency["pkg"], [])]
            if files and any(use["kind"] in kinds for use in dependency["dep_kinds"]):
                linked = (file for file in files if file.stem.removeprefix("lib") in used)
                found[dependency["name"]] = next(linked, files[0])
        return found


def extern_arguments(crates: dict[str, Path]) -> list[str]:
    # Each build has a folder BUILDS/PACKAGE/HASH/out, and rustc needs those of all indirect dependencies.
    builds = {file.parents[3] for file in crates.values() if file.parent.name == "out"}
    folders = {file.parent for file in crates.values()} | {out for folder in builds for out in folder.glob("*/*/out")}
    return [*(f"-Ldependency={folder}" for folder in folders), *(f"--extern={n}={file}" for n, file in crates.items())]


def cargo(root: Path, *arguments: str) -> list[Any]:
    output = subprocess.check_output(["cargo", *arguments, "--quiet", "--locked"], cwd=root)
    return [json.loads(line) for line in output.splitlines()]


def is_library(message: Any) -> bool:
    return message["reason"] == "compiler-artifact" and bool(LIBRARY_KINDS & set(message["target"]["kind"]))


def file_of(build: Any) -> Path:
    """The archive of a library, or the shared object of a macro."""
    files = [Path(name) for name in build["filenames"]]
    # Cargo reports a requested library by a copy without its hash, and only the metadata by the true name.
    return next((file.with_suffix(".rlib") for file in files if file.suffix == ".rmeta"), files[0])

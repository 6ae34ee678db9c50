"""Compares the files of the last release, in `tree`, with a part of today's. Each check raises `AssertionError`."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import names
from releases import ROOT

CLIENT = ROOT / "clients/python/src"


def assert_names_kept(tree: Path, kind: str, today: names.Names) -> None:
    missing = names.missing(names.read(tree / f"names/{kind}.txt"), today)
    assert not missing, "these have disappeared:\n" + "\n".join(missing)


def assert_grpc_kept(tree: Path, proto: Path) -> None:
    assert_passes(Path(sys.executable).with_name("buf"), "breaking", proto, "--against", tree / "proto")


def assert_cargo_accepts(tree: Path, work: Path) -> None:
    """Cargo accepts the dependency of examples/booking, with each feature that the release has."""
    dependency = tomllib.loads((tree / "examples/booking/Cargo.toml").read_text())["dependencies"]["quorate"]
    features = list(tomllib.loads((tree / "Cargo.toml").read_text())["features"])
    (work / "Cargo.toml").write_text(f"""package = {{ name = "app", edition = "2024" }}
lib.path = "lib.rs"
dependencies.quorate = {{ path = "{ROOT}", version = "{dependency["version"]}", features = {features} }}
""")
    shutil.copy(ROOT / "Cargo.lock", work)
    assert_passes("cargo", "update", "--workspace", "--offline", "--quiet", cwd=work)


def assert_python_types(tree: Path, client: Path, work: Path) -> None:
    """Checks the blocks as tests/docs/examples/run does, and then the examples."""
    python = Path(os.environ["CLIENT_VENV"], "bin/python")
    blocks = work / "blocks"
    assert_passes(python, ROOT / "tests/docs/examples/extract.py", blocks, cwd=tree)
    shutil.copy(tree / "tests/docs/examples/given.pyi", blocks)
    outputs = [f"--{kind}_out={blocks}" for kind in ("python", "pyi", "grpc_python")]
    assert_passes(python, "-m", "grpc_tools.protoc", f"-I{tree}/proto", *outputs, *tree.glob("proto/**/*.proto"))
    options = ["--config-file=", "--check-untyped-defs", "--follow-imports=silent"]
    # gRPC comes without types, and only a plugin knows the types of Django's fields.
    options += ["--disable-error-code=import-untyped", "--disable-error-code=var-annotated"]
    options += [f"--cache-dir={ROOT}/target/checks/mypy-release"]
    for files in (blocks.glob("*.py"), [*tree.glob("examples/python-*"), tree / "examples/django"]):
        assert_passes("env", f"MYPYPATH={client}", python, "-m", "mypy", *options, *files, cwd=blocks)


def assert_passes(*command: str | Path, cwd: Path | None = None) -> None:
    ran = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stdout + ran.stderr

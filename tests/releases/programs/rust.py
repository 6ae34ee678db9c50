"""Compiles the Rust blocks, the examples and prose.rs as one program, with the libraries of `cargo test`.

Each of them is a module. The variable PART names the module whose `main` the program runs. A package of its own
would compile the dependencies again.
"""

import os
import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

from harness.libraries import Libraries, extern_arguments
from steps import FILE_NAME

import sources
from releases import ROOT

BLOCK = re.compile(r"^( *)```rust(,no_run)?\n(.*?)^\1```", re.DOTALL | re.MULTILINE)
RUN = "\npub fn run_part() -> std::process::ExitCode { std::process::Termination::report(main()) }\n"


def built_crates() -> dict[str, Path]:
    """Today's `quorate`, and the crates that its examples may use."""
    # An example has the features of the tests, and is the smallest target that has them.
    libraries = Libraries(ROOT, "--example=counter")
    quorate = libraries.metadata["resolve"]["root"]
    crates = libraries.dependencies(quorate, with_dev=True)
    others = {name: file for name, file in crates.items() if not name.startswith(("quorate_", "booking"))}
    return others | {"quorate": libraries.file(quorate)}


def compile_program(tree: Path, crates: dict[str, Path], work: Path) -> Path:
    """Raises `AssertionError` with the compiler's errors."""
    booking = rustc(tree / "examples/booking/src/lib.rs", crates, work / "libbooking.rlib")
    parts = {name: write_part(work, name, files) for name, files in [*examples(tree), *blocks(tree)]}
    modules = "".join(f'#[path = "{file}"]\nmod {name};\n' for name, file in parts.items())
    arms = "".join(f'        Ok("{name}") => {name}::run_part(),\n' for name in parts)
    (work / "main.rs").write_text(f"""{modules}#[path = "{tree}/prose.rs"]
mod prose;

fn main() -> std::process::ExitCode {{
    match std::env::var("PART").as_deref() {{
{arms}        other => panic!("PART names no module: {{other:?}}"),
    }}
}}
""")
    return rustc(work / "main.rs", crates | {"booking": booking}, work / "program")


def rustc(source: Path, crates: dict[str, Path], output: Path) -> Path:
    """Builds a library if `output` is named like one, and otherwise a program."""
    command = ["rustc", "--edition=2024", "--cap-lints=allow", str(source), "-o", str(output)]
    if output.suffix == ".rlib":
        command += ["--crate-type=lib", f"--crate-name={output.stem.removeprefix('lib')}"]
    environment = os.environ | {"CARGO_PKG_VERSION": "0.1.0"}
    ran = subprocess.run(
        [*command, *extern_arguments(crates)], env=environment, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stderr
    return output


def examples(tree: Path) -> Iterator[tuple[str, dict[str, str]]]:
    """The name of each example, and its files."""
    folder = tree / "examples"
    for file in sorted(folder.glob("*.rs")):
        yield file.stem, {"main.rs": file.read_text()}
    for main in sorted(folder.glob("**/main.rs")):
        yield main.relative_to(folder).parts[0], {file.name: file.read_text() for file in main.parent.iterdir()}


def blocks(tree: Path) -> Iterator[tuple[str, dict[str, str]]]:
    """A block is named by its page and line. The blocks that name their files form one program for each page."""
    for page in sources.pages(tree):
        files = {}
        for name, code, _ in blocks_of(page):
            if named := FILE_NAME.match(code):
                files[Path(named[1]).name] = code
            else:
                # rustdoc does the same.
                yield name, {"main.rs": code if "fn main(" in code else f"fn main() {{\n{code}}}\n"}
        if files:
            yield part_name(page), files


def blocks_to_run(tree: Path) -> list[str]:
    found = (block for page in sources.pages(tree) for block in blocks_of(page))
    return [name for name, code, is_run in found if is_run and not FILE_NAME.match(code)]


def blocks_of(page: Path) -> Iterator[tuple[str, str, bool]]:
    text = page.read_text()
    for block in BLOCK.finditer(text):
        line = text.count("\n", 0, block.start()) + 1
        yield f"{part_name(page)}_{line}", textwrap.dedent(block[3]), not block[2]


def part_name(page: Path) -> str:
    return re.sub(r"\W", "_", page.stem).lower()


def write_part(work: Path, name: str, files: dict[str, str]) -> Path:
    folder = work / name
    folder.mkdir()
    for file, text in files.items():
        (folder / file).write_text(re.sub(r"\bcrate::", f"crate::{name}::", text) + (RUN if file == "main.rs" else ""))
    return folder / "main.rs"

"""Makes the examples of the releases ready for a compiler: copies them, patches them, and completes their fragments."""

import os
import re
import shutil
import subprocess
import textwrap
from pathlib import Path

import releases

HERE = Path(__file__).parent
RELEASES = [release.commit for release in releases.read()]
RUN = "\npub fn run() -> std::process::ExitCode { std::process::Termination::report(main()) }\n"
# These measure for a long time, so they are only compiled.
BENCHMARKS = {"hot_stock", "storage_rate"}


def distinct(records: Path, commits: list[str]) -> list[Path]:
    """Lists the blocks and examples, relative to `records`. Leaves out each exact copy of an earlier one."""
    first: dict[object, Path] = {}
    for commit in commits:
        for path in sorted([*records.glob(f"{commit}/blocks/*"), *records.glob(f"{commit}/examples/*")]):
            files = (file for file in [path, *path.rglob("*")] if file.is_file())
            content = frozenset((file.relative_to(path), file.read_bytes()) for file in files)
            # An example also runs, so a block with the same text does not replace it.
            first.setdefault((path.parent.name, path.suffix, content), path.relative_to(records))
    return list(first.values())


PROGRAMS = distinct(HERE, RELEASES)


def files_to_check(work: Path, pattern: str) -> list[Path]:
    """Lists the files that match `pattern` and belong to one of `PROGRAMS`."""
    return sorted(file for file in work.glob(pattern) if Path(*file.relative_to(work).parts[:3]) in PROGRAMS)


def prepare(work: Path) -> None:
    shutil.rmtree(work, ignore_errors=True)
    for release in RELEASES:
        for part in ("examples", "blocks"):
            shutil.copytree(HERE / release / part, work / release / part)
    shutil.copy(HERE / "given.py.in", work / "given.py")
    # Without a repository, git takes the paths of a patch from the current folder.
    patches = sorted(HERE.glob("patches/*.patch"))
    subprocess.run(["git", "apply", *patches], cwd=work, env={**os.environ, "GIT_DIR": os.devnull}, check=True)
    for block in work.glob("*/blocks/*.rs"):
        # rustdoc hides the lines that begin with `# `, and compiles them.
        block.write_text(re.sub(r"^# ", "", block.read_text(), flags=re.MULTILINE))
    for contexts in HERE.glob("contexts.*.in"):
        complete(work, contexts.read_text())
    write_main(work)


def complete(work: Path, contexts: str) -> None:
    """Puts each block that a line `==== FILE…` names at the word BLOCK in the text after that line."""
    _, *sections = re.split(r"^==== (.*)\n", contexts, flags=re.MULTILINE)
    for files, context in zip(sections[::2], sections[1::2], strict=True):
        before, indent, after = re.split(r"^( *)BLOCK\n", context, flags=re.MULTILINE)
        for file in (work / name for name in files.split()):
            file.write_text(before + textwrap.indent(file.read_text(), indent) + after)


def write_main(work: Path) -> None:
    """Writes one program with each Rust file as a module. It runs the example that the variable EXAMPLE names."""
    modules, arms = [], []
    for file in files_to_check(work, "*/*/*.rs"):
        release, part, _ = file.relative_to(work).parts
        module = re.sub(r"\W", "_", f"{part}_{release}_{file.stem}").lower()
        modules.append(f'#[path = "{file}"]\nmod {module};\n')
        if part == "examples" and file.stem not in BENCHMARKS:
            file.write_text(file.read_text() + RUN)
            arms.append(f'        Ok("{release}/{file.stem}") => {module}::run(),\n')
    for file in files_to_check(work, "*/examples/*/*.rs"):
        # An example with several files becomes one module, such as `auction_279494b1`.
        release, _, example, _ = file.relative_to(work).parts
        file.write_text(re.sub(r"\bcrate::", f"crate::{example}_{release}::", file.read_text()))
        if file.stem == "main":
            modules.append(f'#[path = "{file}"]\nmod {example}_{release};\n')
    for file in files_to_check(work, "*/examples/*/src/*.rs"):
        # The library and the program of a package each become a module, such as `booking_1fec3ed8_lib`.
        release, _, package, *_ = file.relative_to(work).parts
        file.write_text(re.sub(r"\bcrate::", f"crate::{package}_{release}_lib::", file.read_text()))
        if file.stem in ("lib", "main"):
            modules.append(f'#[path = "{file}"]\nmod {package}_{release}_{file.stem};\n')
    main = f"""fn main() -> std::process::ExitCode {{
    match std::env::var("EXAMPLE").as_deref() {{
{"".join(arms)}        other => panic!("EXAMPLE names no example: {{other:?}}"),
    }}
}}
"""
    (work / "main.rs").write_text("".join(modules) + main)

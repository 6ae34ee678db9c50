"""No library has a glob re-export, which would publish each later name of its source, too.

The check reads the sources, because rustdoc sees only one set of features.
"""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]


def globs(source: str) -> list[str]:
    return re.findall(r"\bpub\s+use\s[\w\s:{},#$]*\*", re.sub(r"//.*|/\*.*?\*/", "", source))


def test_reexports_list_their_names() -> None:
    files = [*ROOT.glob("src/**/*.rs"), *ROOT.glob("crates/*/src/**/*.rs")]
    assert files
    found = [f"{file.relative_to(ROOT)}: {glob}" for file in files for glob in globs(file.read_text())]
    assert not found, "list the names that programs need:\n" + "\n".join(found)


@pytest.mark.parametrize("source", ["pub use a::*;", "pub mod m { pub use a::{\n b, // one; two\n c::*,\n}; }"])
def test_a_glob_is_noticed(source: str) -> None:
    assert globs(source)


@pytest.mark.parametrize("source", ["pub use a::{b, c}; use d::*;", "pub(crate) use a::*;", "/// pub use a::*;"])
def test_lists_private_globs_and_comments_pass(source: str) -> None:
    assert not globs(source)

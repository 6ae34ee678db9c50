import pytest
from layers import check


def findings(tmp_path, files):
    for name, text in {"lib.rs": "", "high/mod.rs": "", "beside.rs": "", "low/mod.rs": "", **files}.items():
        (tmp_path / "src" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "src" / name).write_text(text)
    return [line.split(": ", 1)[1] for line in check(tmp_path, [["high"], ["low", "beside"]], [])]


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("low/mod.rs", "use crate::high::A;"),
        ("low/mod.rs", "use super::high;"),
        ("low/a.rs", "use super::super::high::A;"),
        ("low/mod.rs", "mod inner { use super::super::high::A; }"),
        ("low/a.rs", "use crate::{low::{a, b}, high::{A, B},};"),
        ("low/a.rs", "fn f() { crate::high::g() }"),
        ("low/a.rs", 'fn f() { println!("{}", crate::high::A) }'),
        ("low/a.rs", "#[utoipa::path(body = crate::high::A)] fn f() {}"),
        ("low/a.rs", "#[cfg(test)] mod tests; use crate::high::A;"),
    ],
)
def test_an_upward_import_is_found(tmp_path, file, text):
    assert findings(tmp_path, {file: text}) == ["`low` imports `high`, which is not below it"]


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("high/mod.rs", "use crate::{low::A, beside};"),
        ("low/a.rs", "use super::high; pub(in crate::low) fn f() {}"),
        ("low/a.rs", '/// [`crate::high`]\nconst A: &str = "crate::high";'),
        ("low/a.rs", "#[cfg(test)] #[allow(unused)] mod tests { use crate::high::A; }"),
        ("low/tests.rs", "use crate::high::A;"),
    ],
)
def test_other_imports_are_allowed(tmp_path, file, text):
    assert findings(tmp_path, {file: text}) == []


def test_imports_within_a_layer_and_through_the_root_are_found(tmp_path):
    assert findings(tmp_path, {"low/mod.rs": "use crate::{beside, Thing};"}) == [
        "`low` imports `beside`, which is not below it",
        "`low` imports `Thing` through lib.rs",
    ]


def test_a_new_folder_needs_a_layer(tmp_path):
    assert findings(tmp_path, {"new/mod.rs": ""}) == ["layers.toml does not list `new`"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("use super::high::A;", ["`low` imports `high`, which is not below it"]),
        ("use crate::{other::B, part::{high::A}};", ["`low` imports `high`, which is not below it"]),
        ("use super::Part;", ["`low` imports `Part` through mod.rs"]),
        ("use crate::{high::A, other::high};", []),
    ],
)
def test_a_folder_has_layers_of_its_own(tmp_path, text, expected):
    (tmp_path / "src" / "part").mkdir(parents=True)
    for name, content in {"mod.rs": "use high::A;", "high.rs": "use super::low;", "low.rs": text}.items():
        (tmp_path / "src" / "part" / name).write_text(content)
    assert [line.split(": ", 1)[1] for line in check(tmp_path, [["high"], ["low"]], ["part"])] == expected

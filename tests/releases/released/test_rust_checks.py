"""The checks of test_rust.py notice each kind of break, and accept compatible changes."""

import re
import subprocess
from pathlib import Path

import pytest

import names
import rustdoc
import signatures
from rust_changes import BREAKS, COMPATIBLE
from rust_names import Crates
from rust_signatures import describe


def documented(folder: Path, inner: str, outer: str) -> Crates:
    """Runs rustdoc on two crates. `outer` depends on `inner`."""
    (folder / "inner.rs").write_text(inner)
    (folder / "outer.rs").write_text(outer)
    command = ["rustc", "--edition=2024", "--crate-type=lib", "--emit=metadata", "--cap-lints=allow", "inner.rs"]
    subprocess.run(command, cwd=folder, check=True)
    rustdoc.run(["--edition=2024", f"{folder}/inner.rs"], folder, {})
    rustdoc.run(["--edition=2024", f"{folder}/outer.rs", f"--extern=inner={folder}/libinner.rmeta"], folder, {})
    return Crates(folder.glob("*.json"))


def versions(folder: Path, *sources: str) -> list[Crates]:
    """The crates before and after the changes that their sources mark."""
    return [documented(folder, *(re.sub("«(.*?)→(.*?)»", side, text) for text in sources)) for side in (r"\1", r"\2")]


def breaks_in(folder: Path, inner: str, outer: str) -> list[str]:
    old, new = versions(folder, inner, outer)
    signatures.write(folder / "signatures.txt", describe(old, {}))
    released = signatures.read(folder / "signatures.txt")
    return signatures.breaks(released, describe(new, released))


@pytest.fixture(scope="module")
def found(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """The breaks in one crate that has a module for each change."""
    changes = {name: code for name, (code, _) in BREAKS.items()} | COMPATIBLE
    inner = "\n".join(f"pub mod {name} {{ {code} }}" for name, code in changes.items())
    return breaks_in(tmp_path_factory.mktemp("changes"), inner, "pub use inner::*;")


@pytest.mark.parametrize("change", BREAKS)
def test_a_break_is_noticed(change: str, found: list[str]) -> None:
    lines = [line for line in found if f"::{change}::" in line]
    assert any(line.endswith(BREAKS[change][1]) for line in lines), lines


@pytest.mark.parametrize("change", COMPATIBLE)
def test_a_compatible_change_passes(change: str, found: list[str]) -> None:
    assert [line for line in found if f"::{change}::" in line] == []


def test_a_type_may_move_to_another_crate(tmp_path: Path) -> None:
    assert breaks_in(tmp_path, "«→pub struct S;»", "pub «struct S→use inner::S»; pub fn f(a: S) {}") == []


def test_a_type_without_a_path_keeps_its_fields_and_may_get_a_path(tmp_path: Path) -> None:
    inner = "«→pub» mod m { pub struct S { pub a: «u8→i8», «→pub b: u8» } } pub fn f() -> m::S { loop {} }"
    assert breaks_in(tmp_path, inner, "") == ["inner::_::S - has a: u8"]


def test_a_reexport_of_another_type_is_noticed(tmp_path: Path) -> None:
    found = breaks_in(tmp_path, "pub struct A; pub struct B;", "pub use inner::«A→B» as S;")
    assert found == ["outer::S - is inner::A"]


@pytest.mark.parametrize(
    ("item", "kind", "may_grow"),
    [
        ("quorate_shop::order::Fact", "enum", True),
        ("quorate_work::tasks::Command", "enum", True),
        ("quorate_shop::order::Event", "struct", False),
        ("quorate_shop::order::Rejection", "enum", False),
        ("quorate_runtime::Command", "enum", False),
    ],
)
def test_only_stored_enums_of_the_apps_may_grow(item: str, kind: str, may_grow: bool) -> None:
    small, large = {item: {kind, "exhaustive"}}, {item: {kind, "exhaustive", "has A"}}
    assert signatures.breaks(small, large) == ([] if may_grow else [f"{item} + has A"])
    assert signatures.breaks(large, small) == [f"{item} - has A"]


def test_names_that_disappear_behind_a_reexport_are_noticed(tmp_path: Path) -> None:
    inner = """
        mod «order→moved» {
            «#[derive(Clone)]→» pub struct Order { «pub id: u8→id: u8, pub new: u8» }
            impl Order { pub«→(crate)» fn total(&self) {} }
        }
        pub use «order→moved»::Order;
        pub enum Status { «Open, Paid { at: u8 }→Paid { on: u8 }, New» }
        «pub fn register() {}→»
    """
    old, new = versions(tmp_path, inner, "pub mod shop { pub use inner::*; }")
    assert [line for line in names.missing(old.names(), new.names()) if line.startswith("outer")] == [
        "outer::shop::Order: +Clone",
        "outer::shop::Order: .id",
        "outer::shop::Order: total",
        "outer::shop::Status: Open",
        "outer::shop::Status: Paid.at",
        "outer::shop::register",
    ]


def test_a_record_without_hidden_names_lets_only_those_change(tmp_path: Path) -> None:
    inner = """
        pub struct Kept;
        impl Kept { «pub fn offered() {} #[doc(hidden)] pub fn method() {}→» }
        «#[doc(hidden)] pub mod internal { pub struct Part; }→»
        #[doc(hidden)] pub fn helper(«→_: u8») {}
    """
    outer = "pub use inner::helper; «#[doc(hidden)] pub use inner::Kept as Alias;→»"
    old, new = versions(tmp_path, inner, outer)
    old.with_hidden = False
    assert names.missing(old.names(), new.names()) == ["inner::Kept: offered"]
    released = describe(old, {})
    assert signatures.breaks(released, describe(new, released)) == ["inner::Kept::offered is gone"]

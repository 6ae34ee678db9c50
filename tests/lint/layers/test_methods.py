import pytest
from methods import check


def findings(tmp_path, files):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return [line.split(": ", 1)[1].split(";")[0] for line in check(tmp_path)]


FOUR = {"a/mod.rs": "struct S<T>(T); impl<T> S<T> {}", **{f"a/{name}.rs": "impl S<u8> {}" for name in "xyz"}}


def test_a_fifth_file_is_found(tmp_path):
    assert findings(tmp_path, {**FOUR, "b.rs": "impl crate::a::S<()> {}"}) == ["`S` has methods in 5 files"]


@pytest.mark.parametrize(
    "more",
    [
        {"b.rs": "impl Drop for S<()> {}"},
        {"a/tests.rs": "impl S<()> {}"},
        {"b/mod.rs": "struct S;", "b/x.rs": "impl S {}"},
    ],
)
def test_traits_tests_and_other_types_of_that_name_do_not_count(tmp_path, more):
    assert findings(tmp_path, {**FOUR, **more}) == []

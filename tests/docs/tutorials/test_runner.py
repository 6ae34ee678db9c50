"""The runner notices a page that does not work, and leaves no process behind."""

import fcntl
import os
from pathlib import Path

import pytest
import shell
from steps import Commands, PageError, read_steps


def block(language: str, content: str) -> str:
    return f"```{language}\n{content}\n```\n"


def run(folder: Path, *blocks: str) -> dict[str, str]:
    return shell.run_steps(read_steps("".join(blocks)), folder, os.environ)


def test_files_and_commands_share_one_shell(tmp_path: Path) -> None:
    environment = run(
        tmp_path,
        block("sh", "mkdir app && cd app\nexport NAME=ada"),
        block("python", "# hello.py\nprint('$NAME', \"is\")"),
        block("sh", 'python3 hello.py\necho "$NAME"'),
        block("text", "$NAME is\nada"),
    )
    assert (tmp_path / "app/hello.py").exists()
    assert environment["NAME"] == "ada"


@pytest.mark.parametrize(
    ("blocks", "message"),
    [
        ([block("sh", "echo 1"), block("text", "2")], "line 1: the page shows"),
        ([block("sh", "echo 1")], "line 1: the page shows"),
        ([block("sh", "true"), block("sh", "false | cat\ntrue")], "line 4: the shell exited with 1"),
        ([block("sh", "exit 0"), block("sh", "true")], "line 1: the shell exited with 0"),
        ([block("sh", "true"), block("python", "print(1)")], "line 4: this block is neither"),
        ([block("sh", "echo 1"), block("text", "1"), block("text", "1")], "line 7: this block is neither"),
        (["Only words."], "there are no commands"),
    ],
)
def test_a_wrong_page_fails_with_its_line(tmp_path: Path, blocks: list[str], message: str) -> None:
    with pytest.raises(PageError, match=message):
        run(tmp_path, *blocks)


def test_json_may_leave_out_only_fields_and_the_end_of_a_text() -> None:
    [step] = read_steps(block("sh", "curl") + block("json", '{"id": "ord_…", "items": [1]}'))
    assert step.is_shown('{"id": "ord_7", "items": [1], "more": true}')
    for wrong in (
        '{"id": "tsk_7", "items": [1]}',
        '{"id": "ord_7", "items": [1, 2]}',
        '{"id": "ord_7"}',
        "",
        "502 Bad",
    ):
        assert not step.is_shown(wrong)
    assert not step.is_shown('{"id": "ord_7", "items": [true]}')


def test_a_section_ends_at_the_next_heading() -> None:
    page = f"# A\n{block('sh', 'a')}## B\n{block('sh', 'b')}## C\n{block('python', 'c')}"
    assert [step.script for step in read_steps(page, "B")] == ["b\n"]


def test_processes_end_with_a_page_that_fails(tmp_path: Path) -> None:
    with pytest.raises(PageError, match="exited with 1"):
        run(tmp_path, block("sh", "exec 3> lock\nflock 3\nsetsid sleep 60 &\nfalse"))
    with (tmp_path / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_a_page_that_hangs_fails(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shell, "PATIENCE_SECONDS", 0.2)
    with pytest.raises(PageError, match="line 1: the shell did not end"):
        run(tmp_path, block("sh", "sleep 60"))


def test_only_the_named_parts_of_an_output_may_vary() -> None:
    step = Commands(1, "", "12 orders kept\n", varies=r"\d+")
    assert step.is_shown("7 orders kept\n")
    assert not step.is_shown("12 orders lost\n")

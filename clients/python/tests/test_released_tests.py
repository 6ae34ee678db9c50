"""An edit of a released test cannot hide a change of behaviour."""

import subprocess
from pathlib import Path

import pytest

import released_tests
from changed_tests import changed_tests

FILES = {
    "pytest.ini": "[pytest]",
    "src/price": "10",
    "tests/conftest.py": "import pytest\n@pytest.fixture\ndef currency(): return 'EUR'",
    "tests/helpers.py": "TAX = 0\ndef price(): return int(open('src/price').read()) + TAX",
    "tests/jobs.py": "def job(): return 'done'",
    "tests/project/settings.py": "DEBUG = False",
    "tests/test_a.py": """
import pytest
from helpers import price
class Plan: seats = 10
@pytest.mark.parametrize("plan", [Plan()])
def test_price(plan): assert price() == plan.seats
def test_worker(currency): assert ["jobs:app", "project"]
""",
}
PRICE = "test_a.py::test_price"
WORKER = "test_a.py::test_worker"


def write(folder: Path, old: str = "", new: str = "") -> Path:
    for name, text in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text.replace(old, new))
    return folder / "tests"


@pytest.mark.parametrize(
    ("old", "new", "changed"),
    [
        ("==", ">=", [PRICE]),
        ("test_price", "test_cost", [PRICE]),
        ("[Plan()]", "[]", [PRICE]),
        ("seats = 10", "seats = 11", [PRICE]),
        ("TAX = 0", "TAX = 1", [PRICE]),
        ("EUR", "NOK", [WORKER]),
        ("done", "failed", [WORKER]),
        ("False", "True", [WORKER]),
        ("class Plan", "@pytest.fixture\ndef currency(): pass\nclass Plan", [WORKER]),
        ("class Plan", "pytestmark = pytest.mark.skip\nclass Plan", [PRICE, WORKER]),
        ("@pytest.fixture", "@pytest.fixture(autouse=True)", [PRICE, WORKER]),
        ("class Plan:", "# A comment.\nclass Plan:\n 'A docstring.'\n", []),
        ("import price", "import TAX, price\ndef test_new(): pass", []),
        ("def job", "def other(): pass\ndef job", []),
    ],
)
def test_an_edit_selects_the_tests_that_it_affects(tmp_path: Path, old: str, new: str, changed: list[str]) -> None:
    assert changed_tests(write(tmp_path / "released"), write(tmp_path / "present", old, new)) == changed


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A repository whose only commit is the last release."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    write(tmp_path / "clients/python")
    for command in ("init -q", "add .", "-c user.name=Ada -c user.email=ada@example.org commit -qm Release"):
        subprocess.run(["git", *command.split()], cwd=tmp_path, check=True)
    (tmp_path / "clients/python/released").mkdir()
    for name in ("differences.txt", "flaky.txt"):
        (tmp_path / "clients/python/released" / name).touch()
    (tmp_path / "tests/releases").mkdir(parents=True)
    (tmp_path / "tests/releases/releases.txt").write_text("0.1 older 1\n0.2 HEAD 2\n# A comment.\n")
    return tmp_path


@pytest.mark.parametrize(
    ("edit", "listed", "passes", "output"),
    [
        (("==", ">="), "", True, "1 passed"),
        (("10", "11"), "", False, "assert 11 == 10"),
        (("10", "11"), f"{PRICE} # The price has risen.", True, "1 xfailed"),
        (("==", ">="), f"{PRICE}[plan0] # It passes.", False, "XPASS(strict)"),
        (("==", ">="), f"{PRICE}[plan1] # It does not exist.", False, "no such changed test"),
        (("", ""), f"{PRICE} # It has not changed.", False, "no such changed test"),
    ],
    ids=["harmless", "hidden", "intended", "stale-passes", "stale-missing", "stale-unchanged"],
)
def test_exactly_the_listed_tests_must_fail(
    checkout: Path, capfd: pytest.CaptureFixture[str], edit: tuple[str, str], listed: str, passes: bool, output: str
) -> None:
    write(checkout / "clients/python", *edit)
    (checkout / "clients/python/released/differences.txt").write_text(listed)
    assert released_tests.run(checkout) == passes
    assert output in "".join(capfd.readouterr())


def test_a_difference_needs_a_reason(checkout: Path) -> None:
    (checkout / "clients/python/released/differences.txt").write_text(PRICE)
    with pytest.raises(SystemExit, match="needs a reason"):
        released_tests.run(checkout)


@pytest.mark.parametrize(
    ("edit", "listed", "passes", "output"),
    [
        (("10", "11"), PRICE, True, f"{PRICE} does not run in its released form"),
        (("10", "11"), f"{PRICE}[plan0]", False, "no such changed test"),
        (("", ""), PRICE, False, "no such changed test"),
    ],
    ids=["corrected", "one-case", "unchanged"],
)
def test_a_flaky_test_is_left_out_only_after_its_correction(
    checkout: Path, capfd: pytest.CaptureFixture[str], edit: tuple[str, str], listed: str, passes: bool, output: str
) -> None:
    write(checkout / "clients/python", *edit)
    (checkout / "clients/python/released/flaky.txt").write_text(f"{listed} # It has a race.")
    assert released_tests.run(checkout) == passes
    assert output in "".join(capfd.readouterr())

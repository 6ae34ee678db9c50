"""The module paths of releases work, although the modules have moved."""

import ast
import importlib
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

from quorate_client import ActorRejectedError, CursorGoneError, RunningStep
from quorate_client.current import framework
from quorate_client.durable.receivers import Inbox
from quorate_client.worker.tracebacks import describe
from releases import COMMITS


def released_names() -> dict[str, set[str]]:
    """The public names that each module of any release has defined. Older modules come first."""
    modules: dict[str, set[str]] = {}
    records = Path(__file__).parents[3].glob("tests/releases/released/*/python")
    for release in sorted(records, key=lambda record: COMMITS.index(record.parent.name)):
        for stub in sorted(release.rglob("*.pyi")):
            module = ".".join(stub.relative_to(release).with_suffix("").parts).removesuffix(".__init__")
            names = map(defined_name, ast.parse(stub.read_text()).body)
            modules.setdefault(module, set()).update(name for name in names if not name.startswith("_"))
    assert "Caller" in modules["quorate_client.http"]
    # It needs the settings of a project: see test_django.py.
    modules["quorate_client.django"].remove("app")
    return modules


def defined_name(statement: ast.stmt) -> str:
    match statement:
        case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
            return name
    return getattr(statement, "name", "_")


@pytest.fixture
def program(tmp_path: Path) -> Path:
    """Imports each released name in all three ways."""
    # With Django 6, the settings decide which tasks framework the backend imports.
    lines = ["from django.conf import settings", "settings.configure()"]
    for number, (module, names) in enumerate(released_names().items()):
        package, _, last = module.rpartition(".")
        if module == "quorate_client.django.default_app":
            # In its package, the function of the same name has always hidden this module.
            lines += [f"from {module} import {name} as {name}{number}" for name in sorted(names)]
            continue
        lines += [f"import {module}", f"from {package} import {last} as m{number}" if package else ""]
        for name in sorted(names):
            lines += [f"from {module} import {name} as {name}{number}", f"{module}.{name}", f"m{number}.{name}"]
    (tmp_path / "program.py").write_text("\n".join(lines))
    return tmp_path / "program.py"


def test_each_released_name_can_be_imported(program: Path) -> None:
    subprocess.run([sys.executable, "-Werror", program], check=True)


def test_mypy_finds_each_released_name_with_its_type(program: Path, pytestconfig: pytest.Config) -> None:
    with program.open("a") as file:
        file.write("""
from typing_extensions import assert_type
from quorate_client.http import Caller
from quorate_client.runs.handle import Handle

def check(app: quorate_client.Quorate, flow: quorate_client.WorkflowDef[[], int]) -> None:
    assert_type(app.caller, Caller)
    assert_type(flow.handle("a"), Handle[int])
    quorate_client.worker.Worker(flow.app)
""")
    cache = pytestconfig.rootpath / ".mypy_cache/moved"
    command = [sys.executable, "-m", "mypy", "--strict", f"--cache-dir={cache}", program]
    subprocess.run(command, cwd=program.parent, check=True)


def test_an_old_path_can_be_the_first_import() -> None:
    subprocess.run([sys.executable, "-Werror", "-c", "from quorate_client.runs.context import Workflow"], check=True)


def test_a_patch_of_an_old_path_changes_the_module(monkeypatch: pytest.MonkeyPatch) -> None:
    replacement = framework.Framework()
    monkeypatch.setattr("quorate_client.framework.current", replacement)
    assert framework.current is replacement


@pytest.mark.parametrize(
    ("stored", "value"),
    [
        (b"cquorate_client.runs.handle\nInbox\n(Va\nVb\nVc\ntR.", Inbox("a", "b", "c")),
        (b"cquorate_client.runs.steps\nRunningStep\n(Va\nI1\nVb\nVc\ntR.", RunningStep("a", 1, "b", "c")),
        (b"cquorate_client.feed\nCursorGoneError\n.", CursorGoneError),
    ],
    ids=["inbox", "step", "exception"],
)
def test_a_pickle_with_an_old_path_loads(stored: bytes, value: object) -> None:
    assert pickle.loads(stored) == value == pickle.loads(pickle.dumps(value))


def test_exceptions_keep_the_names_that_journals_have() -> None:
    assert describe(ActorRejectedError({"error": "no"})) == "quorate_client.runs.errors.ActorRejectedError: no"
    short = {"Fail", "Cancelled", "Reject", "StepFailedError", "ChildFailedError"}
    # An exception has the first released path of its module, also if it was added after the module had moved.
    first_paths: dict[object, str] = {}
    # These have no exception. `apps` would change all apps of the process, and the backend needs a project's settings.
    left_out = {f"quorate_client.django.{name}" for name in ("apps", "backend", "task_results", "tasks_api")}
    for module, names in released_names().items():
        for name in () if module in left_out else names - {"TaskBackend"}:
            imported = importlib.import_module(module)
            path = first_paths.setdefault(imported, module)
            member = getattr(imported, name)
            if type(member) is type and issubclass(member, BaseException):
                first = first_paths.setdefault(member, path)
                assert member.__module__ == ("quorate_client" if name in short else first), name

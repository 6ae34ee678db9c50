import shutil
from pathlib import Path

import pytest
from python_layers import check, main


def findings(tmp_path, files):
    usual = dict.fromkeys(["__init__.py", "high/__init__.py", "high/a.py", "beside.py", "low/__init__.py"], "")
    for name, text in (usual | files).items():
        (tmp_path / "client" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "client" / name).write_text(text)
    return [line.split(": ", 1)[1] for line in check(tmp_path / "client", [["high"], ["low", "beside"]])]


@pytest.mark.parametrize(
    ("file", "text", "target"),
    [
        ("low/a.py", "from ..high.a import A", "high"),
        ("low/a.py", "from ..high import *", "high"),
        ("low/__init__.py", "from .. import high", "high"),
        ("low/inner/a.py", "from ...high import a", "high"),
        ("low/a.py", "import os, client.high.a as a", "high"),
        ("low/a.py", "from client import high", "high"),
        ("low/a.py", "def f():\n    from ..high import A", "high"),
        ("low/a.py", "if TYPE_CHECKING:\n    from ..high import A", "high"),
        ("low/a.py", "from .. import beside", "beside"),
        ("low/a.py", "from .. import Thing", "__init__"),
        ("low/a.py", "import client", "__init__"),
    ],
)
def test_an_import_that_does_not_point_downwards_is_found(tmp_path, file, text, target):
    assert findings(tmp_path, {file: text}) == [f"`low` imports `{target}`, which is not below it"]


@pytest.mark.parametrize(
    "files",
    [
        {"high/a.py": "from .. import beside, low", "__init__.py": "from .high.a import A"},
        {"low/a.py": "import high\nfrom high import A\n'from .. import high'"},
        {"low/__init__.py": "from .a import A", "low/a.py": "from . import b", "low/b.py": ""},
    ],
)
def test_other_imports_are_allowed(tmp_path, files):
    assert findings(tmp_path, files) == []


@pytest.mark.parametrize(
    ("files", "members"),
    [
        ({"low/a.py": "from .b import B", "low/b.py": "def f():\n    from . import a"}, "low.a, low.b"),
        ({"low/__init__.py": "from .a import A", "low/a.py": "from . import B"}, "low.__init__, low.a"),
        ({"low/a.py": "from .b.c import C", "low/b/c.py": "", "low/b/d.py": "from ..a import A"}, "low.a, low.b"),
    ],
)
def test_a_cycle_inside_of_a_folder_is_found(tmp_path, files, members):
    assert findings(tmp_path, files) == [f"these import each other in a cycle: {members}"]


def test_an_import_by_an_old_path_is_found(tmp_path):
    assert findings(tmp_path, {"low/a.py": "from ..old import A"}) == [
        "`old` is no file; import the module by its present path"
    ]


def test_a_new_folder_needs_a_layer(tmp_path):
    assert findings(tmp_path, {"new/a.py": "from .. import low"}) == ["no layer has `new`"]


def test_a_wrong_import_in_the_real_client_fails_the_check(tmp_path, capsys):
    client = "clients/python/src/quorate_client"
    shutil.copytree(Path(__file__).parents[3] / client, tmp_path / client)
    (tmp_path / client / "transport/wrong.py").write_text("from ..app import Quorate")
    assert main(tmp_path) == 1
    assert "wrong.py:1: `transport` imports `app`, which is not below it" in capsys.readouterr().out

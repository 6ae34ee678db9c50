"""A spawned child imports the modules of its supervisor."""

import subprocess
import sys

APP = """
from quorate_client import Quorate
from quorate_client.worker.loading import load, own_modules
app = Quorate("http://127.0.0.1:1")
"""


def output(folder, code):
    (folder / "shop.py").write_text(APP)
    return subprocess.check_output([sys.executable, "-c", code], cwd=folder, text=True, stderr=subprocess.STDOUT)


def test_a_child_does_not_import_the_module_whose_import_runs_the_worker(tmp_path):
    (tmp_path / "serve.py").write_text("import shop; print(*shop.own_modules(shop.app))")
    assert {"shop", "serve"}.intersection(output(tmp_path, "import serve").split()) == {"shop"}


def test_a_child_starts_although_a_further_module_raises(tmp_path):
    (tmp_path / "metrics.py").write_text("raise OSError('the port is in use')")
    assert "the port is in use" in output(tmp_path, "import shop; shop.load('shop:app', ['metrics'])")

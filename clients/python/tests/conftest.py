"""Starts real nodes and workers."""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import subprocess
import sys
import time
import types
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import httpx
import pytest
from harness.nodes import Nodes

from quorate_client import Quorate, TaskFailedError
from quorate_client.testing.node import node_in_memory

HERE = Path(__file__).parent
BINARY = Path(os.environ.get("QUORATE_BIN", HERE.parents[2] / "target/debug/quorate"))

STARTS = {
    "forked": ["-m", "quorate_client.worker.cli"],
    # A worker with a second thread cannot fork.
    "spawned": [
        "-c",
        "import threading; threading.Thread(target=threading.Event().wait, daemon=True).start();"
        "from quorate_client.worker.cli import main; main()",
    ],
}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "children" in metafunc.fixturenames and metafunc.definition.get_closest_marker("both_children"):
        metafunc.parametrize("children", list(STARTS))


@pytest.fixture
def children(request: pytest.FixtureRequest) -> str:
    """The way in which the workers of a test start their child processes."""
    return "forked" if request.node.get_closest_marker("forked_children") else os.environ.get("CHILDREN", "forked")


def pytest_itemcollected(item: pytest.Item) -> None:
    has_choice = item.get_closest_marker("both_children") or item.get_closest_marker("forked_children")
    if "children" in getattr(item, "fixturenames", ()) and not has_choice:
        item.add_marker("any_children")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests that kill nodes take longest, so they start first."""
    items.sort(key=lambda item: "own_cluster" not in getattr(item, "fixturenames", ()))


def wait_until(condition: Callable[[], bool], why: str, timeout: float = 30.0, pause: float = 0.02) -> None:
    deadline = time.monotonic() + timeout
    while not condition():
        assert time.monotonic() < deadline, f"not within {timeout} s: {why}"
        time.sleep(pause)


def on(app, task):
    """The same task, sent to the cluster of the test."""
    app.functions.setdefault(task.name, task)
    changed = task.with_options()
    changed.app = app
    return changed


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    with contextlib.suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            children += map(int, (thread / "children").read_text().split())
    return children + [found for child in children for found in descendants(child)]


def one_node(folder: Path, *settings: str, ca_file: Path | None = None) -> contextlib.AbstractContextManager[Nodes]:
    """A ready cluster of one node, with settings of its own."""
    small = ["cluster.replication_factor=1", "cluster.shards=2"]
    return Nodes(BINARY, [*small, *settings], folder, count=1, ca_file=ca_file).started()


def https_node(folder: Path) -> contextlib.AbstractContextManager[Nodes]:
    """The same with HTTPS. Its certificate is issued by `ca.crt` in the folder."""
    for command in (["init"], ["https", "127.0.0.1"]):
        subprocess.run([BINARY, "certs", *command, f"--dir={folder}"], check=True, capture_output=True)
    settings = [f"http.tls.certificate_file={folder}/https.crt", f"http.tls.key_file={folder}/https.key"]
    return one_node(folder, *settings, ca_file=folder / "ca.crt")


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    """Three nodes, shared by all tests that do not kill nodes."""
    with Nodes(BINARY, folder=tmp_path_factory.mktemp("cluster")).started() as cluster:
        yield cluster


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[Nodes]:
    with Nodes(BINARY, folder=tmp_path).started() as cluster:
        yield cluster


@pytest.fixture
async def app(cluster: Nodes) -> AsyncIterator[Quorate]:
    app = Quorate(cluster.urls)
    yield app
    await app.close()
    app.sync.close()


class WorkerProcess:
    """`quorate-worker` with the tasks of a module in `tests/`."""

    def __init__(
        self, cluster: Nodes, folder: Path, *options: str, module: str = "work", children: str = "forked"
    ) -> None:
        self.log = folder / f"worker-{time.monotonic_ns()}.log"
        environment = {**os.environ, "QUORATE_URL": ",".join(cluster.urls), "WORK_FOLDER": str(folder)}
        command = [sys.executable, *STARTS[children], f"{module}:app", *options]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=HERE, env=environment, stdout=log, stderr=log)
        wait_until(lambda: "serves" in self.text(), "the worker has started")
        assert children == "forked" or "imports the app itself" in self.text()

    def text(self) -> str:
        assert self.process.poll() in (None, 0, -signal.SIGKILL), self.log.read_text()
        return self.log.read_text()

    def stop(self) -> int:
        self.process.terminate()
        return self.process.wait(timeout=40)


@pytest.fixture
def start_worker(
    request: pytest.FixtureRequest, tmp_path: Path, children: str
) -> Iterator[Callable[..., WorkerProcess]]:
    """Starts workers of the shared cluster or of another one, and ends them after the test."""
    workers: list[WorkerProcess] = []

    def start(*options: str, of: Nodes | None = None, module: str = "work") -> WorkerProcess:
        cluster = of or request.getfixturevalue("cluster")
        workers.append(WorkerProcess(cluster, tmp_path, *options, module=module, children=children))
        return workers[-1]

    yield start
    for worker in workers:
        if worker.process.poll() is None:
            worker.process.kill()
            worker.process.wait()


class Lab:
    """A queue of its own, and workers with the tasks of `faulty`."""

    def __init__(self, app, start_worker, folder):
        self.app, self._start_worker, self.folder = app, start_worker, folder
        self.queue = f"lab-{uuid.uuid4().hex[:8]}"

    def worker(self, *options, module="faulty"):
        return self._start_worker(f"--queues={self.queue}", *options, module=module)

    def send(self, task, *args, **options):
        return on(self.app, task).with_options(queue=self.queue, **options).delay(*args)

    def info(self, result):
        return self.app.sync.tasks.get(result.id)

    def error(self, result):
        with pytest.raises(TaskFailedError) as raised:
            result.wait(timeout=60)
        return raised.value.task["last_error"]

    def notes(self, name):
        return (self.folder / name).read_text().splitlines() if (self.folder / name).exists() else []

    def started(self, name, count=1):
        wait_until(lambda: len(self.notes(name)) >= count, f"{count} of `{name}` have started")
        return [int(pid) for pid in self.notes(name)]

    def open(self, gate):
        (self.folder / gate).touch()

    def assert_first_attempts_succeed(self, results):
        for result in results:
            result.wait(timeout=60)
        assert {self.info(result)["attempts"] for result in results} == {1}


@pytest.fixture
def lab(app, start_worker, tmp_path):
    return Lab(app, start_worker, tmp_path)


class ClockLab(Lab):
    """Has a node of its own. A test ends a long lease with its clock, so no stall can end the lease early."""

    def advance(self, by):
        httpx.post(f"{self.app.nodes[0]}/admin/v1/test/clock", json={"advance": by}, timeout=60).raise_for_status()


@pytest.fixture
def clock_lab(start_worker, tmp_path):
    with node_in_memory() as url:
        app = Quorate(url)
        yield ClockLab(app, functools.partial(start_worker, of=types.SimpleNamespace(urls=[url])), tmp_path)
        app.sync.close()

"""Starts real nodes and workers."""

from __future__ import annotations

import contextlib
import functools
import os
import random
import signal
import socket
import subprocess
import sys
import time
import types
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import httpx
import pytest

from quorate_client import Quorate, TaskFailedError
from quorate_client.testing.node import node_in_memory

HERE = Path(__file__).parent
BINARY = Path(os.environ.get("QUORATE_BIN", HERE.parents[2] / "target/debug/quorate"))
PORTS = range(25_000, 26_000)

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


def own_ports() -> range:
    """Each process of pytest-xdist has its own, because a free port is bound only later."""
    number = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    size = len(PORTS) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    return PORTS[number * size : (number + 1) * size]


def free_ports(count: int) -> int:
    """The first of several free ports in a row, for TCP and UDP."""
    firsts = own_ports()[:-count:count]
    for first in random.sample(firsts, len(firsts)):
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in range(first, first + count):
                for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                    sockets.enter_context(socket.socket(socket.AF_INET, kind)).bind(("127.0.0.1", port))
            return first
    raise RuntimeError("no free ports")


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


class Cluster:
    """Three nodes on this machine."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        http = free_ports(6)
        self.urls = [f"http://127.0.0.1:{http + number}" for number in range(3)]
        command = [
            BINARY,
            "dev",
            "--nodes=3",
            f"--data-dir={folder}",
            f"--http=127.0.0.1:{http}",
            f"--cluster-port={http + 3}",
        ]
        # They need not wait for a load balancer before they stop.
        environment = {**os.environ, "QUORATE__HTTP__DRAIN_DELAY": "0s"}
        with (folder / "dev.log").open("w") as log:
            self._process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        # A new client for each request would load all root certificates each time.
        with httpx.Client() as client:
            wait_until(lambda: self._is_ready(client), f"three nodes are ready; see {folder}")

    def _is_ready(self, client: httpx.Client) -> bool:
        assert self._process.poll() is None, (self.folder / "dev.log").read_text()
        try:
            return all(client.get(f"{url}/readyz").is_success for url in self.urls)
        except httpx.TransportError:
            return False

    def owner(self, entity: str) -> int:
        """The number of the node that owns an entity, such as `task/tsk_mail.1`."""
        with httpx.Client() as client:
            node = client.get(f"{self.urls[0]}/admin/v1/entities/{entity}").json()["owner"]
            members = client.get(f"{self.urls[0]}/admin/v1/members").json()["data"]
        return int(next(member["name"] for member in members if member["node"] == node).removeprefix("n")) - 1

    def kill(self, number: int) -> None:
        os.kill(int((self.folder / f"n{number + 1}" / "pid").read_text()), signal.SIGKILL)

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(timeout=60)


@contextlib.contextmanager
def started(folder: Path) -> Iterator[Cluster]:
    cluster = Cluster(folder)
    try:
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Shared by all tests that do not kill nodes."""
    with started(tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[Cluster]:
    with started(tmp_path) as cluster:
        yield cluster


@pytest.fixture
async def app(cluster: Cluster) -> AsyncIterator[Quorate]:
    app = Quorate(cluster.urls)
    yield app
    await app.close()
    app.sync.close()


class WorkerProcess:
    """`quorate-worker` with the tasks of a module in `tests/`."""

    def __init__(
        self, cluster: Cluster, folder: Path, *options: str, module: str = "work", children: str = "forked"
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

    def start(*options: str, of: Cluster | None = None, module: str = "work") -> WorkerProcess:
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

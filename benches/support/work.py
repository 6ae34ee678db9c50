"""Closed loops of tasks, workflows and documents with varied values. Each returns the number of its operations."""

import json
import random
import secrets
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from harness.nodes import Nodes
from harness.processes import output
from harness.waiting import wait_until

from support import ROOT
from support.python_app import PythonApp

PROGRAM = ROOT / "benches/support/apps/work_app.py"
WORKERS = 2


def start_workers(app: PythonApp, nodes: Nodes) -> None:
    for _ in range(WORKERS):
        app.start_worker(nodes, concurrency=64)
    log = nodes.folder / "worker.log"
    wait_until(f"the workers have started; see {log}", lambda: log.read_text().count("serves") >= WORKERS)


def tasks(app: PythonApp, nodes: Nodes, clients: int, seconds: int) -> int:
    return int(output(app.python, PROGRAM, str(clients), str(seconds), env=app.variables(nodes)).split()[-1])


def workflows(nodes: Nodes, clients: int, seconds: int) -> int:
    return repeat(run_workflow, nodes, clients, seconds)


def documents(nodes: Nodes, clients: int, seconds: int) -> int:
    return repeat(use_document, nodes, clients, seconds)


def repeat(operation: Callable[[HTTPConnection], None], nodes: Nodes, clients: int, seconds: int) -> int:
    end = time.monotonic() + seconds

    def client(number: int) -> int:
        count = 0
        with closing(HTTPConnection(nodes.url(number % nodes.count).removeprefix("http://"), timeout=60)) as connection:
            while time.monotonic() < end:
                operation(connection)
                count += 1
        return count

    with ThreadPoolExecutor(clients) as threads:
        return sum(threads.map(client, range(clients)))


def run_workflow(connection: HTTPConnection) -> None:
    order = f"ord_{secrets.token_hex(10)}"
    body = {"input": {"args": [order, f"{secrets.token_hex(6)}@example.com"]}}
    run = send(connection, "PUT", f"/v1/workflows/notify/{order}", body, {"prefer": "wait=25"})
    if run.get("result") != order:
        raise RuntimeError(f"the workflow has no result: {run}")


def use_document(connection: HTTPConnection) -> None:
    """Writes a new document. One in four is then read and replaced."""
    name = secrets.token_hex(10)
    path = f"/v1/documents/customers/{name}"
    document = {
        "email": f"{name[:8]}@example.com",
        "points": random.randrange(100_000),
        "tags": random.sample(["new", "business", "newsletter", "returning", "wholesale"], 2),
        "session": secrets.token_urlsafe(random.randrange(50, 400)),
    }
    send(connection, "PUT", path, document, {"idempotency-key": name})
    if random.randrange(4) == 0:
        send(connection, "GET", path, None, {})
        send(connection, "PUT", path, document | {"points": 0}, {})


def send(connection: HTTPConnection, method: str, path: str, body: object, headers: dict[str, str]) -> Any:
    content = None if body is None else json.dumps(body)
    connection.request(method, path, content, {"content-type": "application/json", **headers})
    answer = connection.getresponse()
    text = answer.read().decode()
    if answer.status >= 300:
        raise RuntimeError(f"{method} {path} failed: {text}")
    return json.loads(text)

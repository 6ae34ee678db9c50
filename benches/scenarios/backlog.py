"""Fills one queue of three nodes, and measures how it is read, shared between keys, retried and purged.

    cargo build --release && benches/run backlog [--tasks 200000]

Half of the tasks have one key, and the others have none."""

import argparse
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.nodes import Nodes, ready_nodes

QUEUE = "/v1/queues/mail"
BATCH = 1000
TASK = {
    "queue": "mail",
    "payload": {"task": "shop.send_receipt", "args": ["ord_6h303vaz912sekgbtnhkqjstc6"]},
    "retry": {"attempts_max": 1},
}


class Backlog:
    def __init__(self, nodes: Nodes, tasks: int) -> None:
        self.nodes = nodes
        self.tasks = tasks

    def call(self, method: str, path: str, body: object = None) -> Any:
        status, answer = self.nodes.call(0, method, path, body, timeout=30)
        if status >= 300:
            raise RuntimeError(f"{method} {path}: {answer}")
        return answer

    def wait_for(self, is_done: Callable[[Any], bool]) -> None:
        deadline = time.monotonic() + 600
        while not is_done(queue := self.call("GET", QUEUE)):
            if time.monotonic() > deadline:
                raise TimeoutError(f"the queue stays at {queue}")
            time.sleep(0.05)

    def timed(self, name: str, work: Callable[[], None]) -> None:
        began = time.monotonic()
        work()
        seconds = time.monotonic() - began
        print(f"{name}: {self.tasks:,} tasks in {seconds:.1f} s, {self.tasks / seconds:,.0f} per second", flush=True)

    def read(self, when: str) -> None:
        def median_ms(path: str) -> float:
            def once() -> float:
                began = time.monotonic()
                self.call("GET", path)
                return time.monotonic() - began

            return statistics.median(once() for _ in range(51)) * 1000

        print(f"counts {when}: {median_ms(QUEUE):.2f} ms; all queues: {median_ms('/v1/queues'):.2f} ms", flush=True)

    def first_task_of_a_key(self, key: str, when: str) -> None:
        """One worker leases and completes one task at a time, until it gets this one."""
        began, others = time.monotonic(), []
        new = self.call("POST", "/v1/tasks", {**TASK, "key": key})
        while (task := self.call("POST", f"{QUEUE}/lease", {"wait": "10s"})["tasks"][0])["id"] != new["id"]:
            others.append(task)
        waited_ms = (time.monotonic() - began) * 1000
        print(f"first task of a key {when}: leased after {waited_ms:.1f} ms and {len(others)} others", flush=True)
        self.call("POST", f"/v1/tasks/{task['id']}/complete", {"lease_token": task["lease_token"]})
        for other in others:
            self.call("POST", f"/v1/tasks/{other['id']}/release", {"lease_token": other["lease_token"]})

    def fill(self) -> None:
        def enqueue(first: int) -> None:
            task = {**TASK, "key": "large"} if first < self.tasks // 2 else TASK
            self.call("POST", "/v1/tasks/batch", {"tasks": [task] * min(BATCH, self.tasks - first)})

        with ThreadPoolExecutor(2) as threads:
            list(threads.map(enqueue, range(0, self.tasks, BATCH)))

    def fail(self) -> None:
        """Each task loses the lease of its only attempt."""
        while self.call("POST", f"{QUEUE}/lease", {"max": BATCH, "lease": "1s"})["tasks"]:
            pass
        self.wait_for(lambda queue: queue["counts"]["failed"] == self.tasks)

    def retry(self) -> None:
        self.call("POST", f"{QUEUE}/retry-failed")
        self.wait_for(lambda queue: not queue["retrying_failed"] and queue["counts"]["queued"] == self.tasks)

    def purge(self) -> None:
        self.call("POST", f"{QUEUE}/purge")
        self.wait_for(lambda queue: not queue["purging"] and queue["counts"]["queued"] == 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tasks", type=int, default=200_000)
    parser.add_argument("--binary", default="target/release/quorate")
    parser.add_argument("--folder", help="for the data of the nodes")
    args = parser.parse_args()
    with ready_nodes(args.binary, ["http.drain_delay=0s"], args.folder) as nodes:
        backlog = Backlog(nodes, args.tasks)
        backlog.first_task_of_a_key("early", "in an empty queue")
        backlog.read("of an empty queue")
        backlog.timed("enqueue", backlog.fill)
        backlog.read("with the backlog")
        backlog.first_task_of_a_key("small", "behind the backlog")
        backlog.timed("lease and fail", backlog.fail)
        backlog.timed("retry-failed", backlog.retry)
        backlog.read("after the retry")
        backlog.timed("purge", backlog.purge)
        backlog.read("after the purge")


if __name__ == "__main__":
    main()

"""Healthy tasks run among tasks that crash, hang, block and fork, while workers and a node are killed.

`SOAK_ROUNDS` makes it longer. Each round kills one worker; another one lives through all rounds and is measured.
"""

import os
import re
import sys
from pathlib import Path
from typing import NamedTuple

import faulty
from conftest import descendants, is_alive, on, wait_until
from quorate_client import Quorate

ROUNDS = int(os.environ.get("SOAK_ROUNDS", "2"))
HEALTHY = 20
"""Tasks of each kind in a round."""
CONCURRENCY = 6
OPTIONS = "--queues=soak", f"--concurrency={CONCURRENCY}", "--lease=5s", "--max-tasks-per-process=50"


class Usage(NamedTuple):
    processes: int
    files: int
    """Of the process that has the most."""
    megabytes: float
    """Of the supervisor, which lives longest."""


def usage(pid):
    pids = [pid, *filter(is_alive, descendants(pid))]
    resident = int(re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1])
    return Usage(len(pids), max(map(open_files, pids)), resident / 1024)


def open_files(pid):
    try:
        return len(os.listdir(f"/proc/{pid}/fd"))
    except OSError:
        return 0


def round_of_tasks(app):
    def call(task, *args, **options):
        return on(app, task).with_options(queue="soak", backoff_min="10ms", **options).s(*args)

    bad = [call(faulty.crash, how, retries=1) for how in ("segfault", "SIGKILL", "exit")]
    bad += [call(faulty.crash_async, "SIGKILL", retries=1), call(faulty.slow, retries=0)]
    bad += [call(faulty.stubborn, retries=0), call(faulty.stubborn_async, retries=0)]
    # A killed worker costs an attempt, and so does a lease that ends while the cluster has no owner.
    healthy = [call(task, retries=2) for _ in range(HEALTHY) for task in (faulty.healthy, faulty.healthy_async)]
    healthy += [call(faulty.fork, retries=2), call(faulty.block_for, 1.5, retries=2)]
    # The bad ones are spread among the others.
    calls = sorted(bad + healthy, key=lambda one: bad.index(one) * 5 if one in bad else healthy.index(one))
    sent = dict(zip(calls, app.sync.enqueue_all(calls), strict=True))
    return [sent[one] for one in healthy], [sent[one] for one in bad]


def test_every_healthy_task_succeeds_and_resources_stay_bounded(own_cluster, start_worker, tmp_path, capsys):
    app = Quorate(own_cluster.urls, timeout=120)
    steady = start_worker(*OPTIONS, of=own_cluster, module="faulty")
    usages, killed = [], []

    def measured(condition):
        usages.append(usage(steady.process.pid))
        return condition

    for number in range(ROUNDS):
        victim = start_worker(*OPTIONS, "--name=victim", of=own_cluster, module="faulty")
        healthy, bad = round_of_tasks(app)
        wait_until(lambda: measured(healthy[HEALTHY // 2].ready()), "the round is under way", 180)  # noqa: B023
        killed += descendants(victim.process.pid)
        victim.process.kill()
        victim.process.wait()
        if number == ROUNDS // 2:
            own_cluster.end_node(own_cluster.owner(f"task/{healthy[0].id}"))
        for result in healthy + bad:
            wait_until(lambda: measured(result.ready()), f"{result.id} has ended", 180)  # noqa: B023
        for result in healthy:
            result.wait()
        assert {result.status() for result in bad} == {"failed"}
        wait_until(lambda: not any(map(is_alive, killed)), "the processes of the killed worker have ended")  # noqa: B023
        killed.clear()
        if number == 0:
            warm = usages[-1]

    most = Usage(*map(max, zip(*usages, strict=True)))
    with capsys.disabled():
        print(f"\n{ROUNDS} rounds: at most {most}; after the first round {warm}", file=sys.stderr)
    # Each place has a process, one that is ending, and two that its task has started.
    assert most.processes <= 4 * CONCURRENCY + 2
    assert most.files <= 120
    assert most.megabytes <= warm.megabytes + 15
    left = descendants(steady.process.pid) + [int(pid) for pid in (tmp_path / "programs").read_text().split()[-10:]]
    assert steady.stop() == 0
    wait_until(lambda: not any(map(is_alive, left)), "no process is left")
    app.sync.close()

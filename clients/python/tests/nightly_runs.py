"""Workflows run and actors are called while workers and shard owners are killed.

`WORKFLOWS` sets their number. They start in rounds. In the middle of each round a worker is killed in a step, together
with the owner of one kind's shard. The control is one small round of code with bugs, which each check must find.
"""

import asyncio
import collections
import contextlib
import importlib
import itertools
import json
import os
import random
import sys
import time
from datetime import datetime

import pytest

from conftest import descendants, wait_until
from histories import Append, Read, violations
from quorate_client import NodesUnreachableError, NotFoundError, OutcomeUnknownError, UnavailableError

WORKFLOWS = int(os.environ.get("WORKFLOWS", "2000"))
ROUNDS = min(10, max(1, WORKFLOWS // 20))
TIMEOUT = 600
CALLERS, LOGS = 6, 2
"""In each round, so many clients call so many actors."""
STEPS = {"order": ["work:1", "work:2", "work:3"], "cube": ["work:1"]}
UNANSWERED = TimeoutError, NodesUnreachableError, OutcomeUnknownError, UnavailableError


class Faults:
    """Kills workers and nodes, and starts them again."""

    def __init__(self, cluster, start_worker):
        self._cluster = cluster
        self._start = lambda: start_worker("--concurrency=32", "--lease=5s", of=cluster, module="runs_under_faults")
        self._workers = []

    def start_workers(self, count):
        self._workers += [self._start() for _ in range(count)]

    def strike(self, trap, entity):
        """Kills the worker of the step in the trap, and the entity's owner. Returns the index of that node."""
        wait_until(trap.is_symlink, "a step is in the trap", TIMEOUT)
        pid, owner = int(os.readlink(trap)), self._cluster.owner(entity)
        (worker,) = (one for one in self._workers if pid in (one.process.pid, *descendants(one.process.pid)))
        worker.process.kill()
        self._cluster.end_node(owner)
        worker.process.wait()
        self._workers.remove(worker)
        self.start_workers(1)
        return owner

    def restart(self, owner):
        self._cluster.start_node(owner)
        self._cluster.ready(owner, seconds=TIMEOUT)


async def until(condition, why):
    await asyncio.to_thread(wait_until, condition, why, TIMEOUT)


async def for_each(function, items):
    """The results of an `async` function, of which 32 run at a time."""
    places = asyncio.Semaphore(32)

    async def limited(item):
        async with places:
            return await function(item)

    return await asyncio.gather(*map(limited, items))


class Trial:
    """Runs the rounds, and collects what the checks need."""

    def __init__(self, code, faults):
        self.code, self.faults = code, faults
        self.results = {}
        self.histories = collections.defaultdict(list)
        self._values = itertools.count()

    async def run(self, *, workflows, rounds, workers):
        await asyncio.to_thread(self.faults.start_workers, workers)
        for number in range(rounds):
            await self._round(number, range(workflows * number // rounds, workflows * (number + 1) // rounds))
        await self._read_journals()

    async def _round(self, number, numbers):
        logs, trap, over = [f"log-{number}-{at}" for at in range(LOGS)], f"trap-{number}", asyncio.Event()
        trapped = numbers[len(numbers) // 2]
        entities = [f"run/w:order:{numbers[0]}", f"run/a:Log:{logs[0]}", f"run/w:cube:cube-{trapped}"]

        async def start(one):
            run = await self.code.order.start(one, trap if one == trapped else None, key=str(one))
            await run.signal("number", one + 1)

        async def finish(one):
            run = self.code.order.handle(str(one))
            await run.signal("number", one + 2)
            self.results[one] = await run.get(timeout=TIMEOUT)

        callers = asyncio.gather(*(self._call(logs[at % LOGS], over) for at in range(CALLERS)))
        try:
            await self._appends_to(logs, callers)
            strike = asyncio.to_thread(self.faults.strike, self.code.FOLDER / trap, entities[number % len(entities)])
            _, owner = await asyncio.gather(for_each(start, numbers), strike)
            await self._appends_to(logs, callers)
            await asyncio.gather(for_each(finish, numbers), asyncio.to_thread(self.faults.restart, owner))
        finally:
            over.set()
            await callers

    async def _appends_to(self, logs, callers):
        """Waits until each actor has acknowledged an append that begins from now on."""
        since = time.monotonic()

        def has_one(log):
            return any(isinstance(call, Append) and call.length and call.began > since for call in self.histories[log])

        await until(lambda: callers.done() or all(map(has_one, logs)), "the actors answer")

    async def _call(self, log, over):
        ref, history = self.code.Log.ref(log), self.histories[log]
        while not over.is_set():
            began, what = time.monotonic(), random.choice(["append", "append", "read", "state"])
            if what == "append":
                value, length = next(self._values), None
                with contextlib.suppress(*UNANSWERED):
                    length = await ref.call(self.code.Log.append, value)
                history.append(Append(began, time.monotonic(), value, length))
            else:
                with contextlib.suppress(*UNANSWERED):
                    values = await (ref.call(self.code.Log.read) if what == "read" else self._state(log))
                    history.append(Read(began, time.monotonic(), values))

    async def _state(self, log):
        with contextlib.suppress(NotFoundError):
            return await self.code.Log.ref(log).state()
        return []

    async def _read_journals(self):
        runs = [self.code.order.handle(str(number)) for number in self.results]
        runs += [self.code.cube.handle(f"cube-{number}") for number in self.results]
        self.journals = dict(zip(runs, await for_each(lambda run: run.journal(), runs), strict=True))
        self.starts = collections.defaultdict(list)
        for start in map(json.loads, (self.code.FOLDER / "starts").read_text().splitlines()):
            self.starts[start["run"], start["name"]].append(start)

    async def wrong_results(self):
        """Also finds a signal, a child task or a send that has not taken effect exactly once."""
        found = [
            f"workflow {number} returned {result}"
            for number, result in self.results.items()
            if result != [number + 1, number**2, number**3, number + 2]
        ]
        infos = await for_each(lambda run: run.info(), self.journals)
        found += [f"{info['id']} has a signal left" for info in infos if info["unread_signals"]]
        tasks = {number: {start["key"] for start in self.starts[str(number), "square"]} for number in self.results}
        found += [f"workflow {number} had the tasks {ids}" for number, ids in tasks.items() if len(ids) != 1]
        tallied, deadline = [], time.monotonic() + (0 if found else 60)
        # A send may arrive after the end of its workflow.
        while len(tallied) < len(self.results) and time.monotonic() < deadline:
            tallies = [self.code.Log.ref(f"tally-{at}") for at in range(self.code.TALLIES)]
            tallied = sorted(itertools.chain(*await for_each(lambda ref: ref.call(self.code.Log.read), tallies)))
        return found or ([] if tallied == sorted(self.results) else [f"the sends have arrived as {tallied}"])

    def steps_that_ran_again(self):
        found = []
        for run, journal in self.journals.items():
            entries, previous = {entry["name"]: entry for entry in journal}, None
            for name in STEPS[run.kind]:
                entry, starts = entries[name], self.starts[run.key, name]
                # The journal has whole milliseconds.
                recorded = datetime.fromisoformat(entry["at"].replace("Z", "+00:00")).timestamp() + 0.001
                broken = {
                    "started after it was recorded": any(start["at"] > recorded for start in starts),
                    "has a value that no start returned": entry["value"] not in {start["id"] for start in starts},
                    "got a value that is not in the journal": {start["previous"] for start in starts} != {previous},
                    "had several idempotency keys": len({start["key"] for start in starts}) != 1,
                }
                found += [f"{name} of {run.key} {what}" for what, is_so in broken.items() if is_so]
                previous = entry["value"]
        return found

    def repeats(self):
        """The number of steps, and of the starts that a crash before the commit has added."""
        counts = [len(self.starts[run.key, name]) for run in self.journals for name in STEPS[run.kind]]
        return len(counts), sum(counts) - len(counts)

    async def calls_out_of_order(self):
        return [one for log, calls in self.histories.items() for one in violations(calls, await self._state(log))]


@pytest.fixture
async def trial(own_cluster, start_worker, tmp_path, monkeypatch):
    monkeypatch.setenv("QUORATE_URL", ",".join(own_cluster.urls))
    monkeypatch.setenv("WORK_FOLDER", str(tmp_path))
    code = importlib.import_module("runs_under_faults")
    yield Trial(code, Faults(own_cluster, start_worker))
    await code.app.close()
    del sys.modules[code.__name__]


async def test_workflows_end_right_and_actors_stay_linearizable(trial, capsys):
    began = time.monotonic()
    await trial.run(workflows=WORKFLOWS, rounds=ROUNDS, workers=2)
    steps, repeats = trial.repeats()
    calls = list(itertools.chain(*trial.histories.values()))
    unanswered = sum(isinstance(call, Append) and call.length is None for call in calls)
    with capsys.disabled():
        print(
            f"\n{WORKFLOWS} workflows in {time.monotonic() - began:.0f} s; {ROUNDS} workers and {ROUNDS} owners killed"
        )
        print(
            f"{steps} steps, {repeats} repeats before their commit; {len(calls)} calls, {unanswered} without an answer"
        )
    assert len(trial.results) == WORKFLOWS
    assert await trial.wrong_results() == []
    assert trial.steps_that_ran_again() == []
    assert repeats >= ROUNDS, "each step that was killed in a trap has run again"
    assert await trial.calls_out_of_order() == []


async def test_each_check_finds_its_bug(trial, monkeypatch):
    monkeypatch.setenv("WITH_BUGS", "1")
    await trial.run(workflows=10, rounds=1, workers=1)
    assert "workflow 3 returned [5, 9, 27, 4]" in await trial.wrong_results()
    assert "work:1 of 3 started after it was recorded" in trial.steps_that_ran_again()
    assert any("was acknowledged, but is lost" in one for one in await trial.calls_out_of_order())

"""Callers and workers of the last release and of this checkout work together. It needs git's history."""

import collections
import contextlib
import itertools
import json
import os
import subprocess
import sys

import pytest

from conftest import HERE
from quorate_client import ConflictError
from quorate_client.testing.node import node_in_memory
from releases import LAST, PRESENT, WITH_MODELS, sources_of

ALL = LAST, PRESENT
MODELS = "Plan", "Strict", "Tagged"
KEYED = "task", "batch", "workflow", "actor"


@pytest.fixture(scope="module")
def failures(tmp_path_factory):
    """Starts a worker of each release. Returns a function that makes calls, and returns the wrong outcomes."""

    def environment(release):
        own = {"QUORATE_URL": url, "RELEASE": release, "PYTHONPATH": sources_of(release, tmp_path_factory)}
        return os.environ | own

    def call(caller, calls):
        command = [sys.executable, "of_any_release.py", json.dumps(calls)]
        outcomes = json.loads(subprocess.check_output(command, cwd=HERE, env=environment(caller)))
        return {one: outcome for one, outcome in zip(calls, outcomes, strict=True) if outcome != "ok"}

    with node_in_memory() as url, contextlib.ExitStack() as workers:
        for release in ALL:
            command = [sys.executable, "-m", "quorate_client.worker.cli", "of_any_release:app"]
            workers.callback(workers.enter_context(subprocess.Popen(command, cwd=HERE, env=environment(release))).kill)
        yield call


@pytest.mark.parametrize("caller", ALL)
def test_each_worker_returns_the_model_to_each_caller(failures, caller):
    workers = ALL if caller == PRESENT else [PRESENT]
    calls = list(itertools.product(workers, MODELS, ("result", *KEYED), [caller]))
    assert failures(caller, calls) == {}


@pytest.mark.parametrize(("first", "second"), [(LAST, PRESENT), (PRESENT, LAST)])
def test_a_client_repeats_the_call_of_the_other_one(failures, first, second):
    calls = list(itertools.product([PRESENT], MODELS, KEYED, [f"begun-by-{first}"]))
    assert failures(first, calls) == {}
    assert failures(second, calls) == {}


@pytest.mark.parametrize("release", WITH_MODELS)
def test_this_client_continues_the_run_and_the_actor_of_a_release(release, tmp_path_factory):
    """The journals and the states of all releases stay readable."""
    with node_in_memory() as url:
        for client, part in [(release, "begin"), (PRESENT, "finish")]:
            environment = os.environ | {"QUORATE_URL": url, "PYTHONPATH": sources_of(client, tmp_path_factory)}
            subprocess.run([sys.executable, "partial_updates.py", part], cwd=HERE, env=environment, check=True)


def test_a_start_with_its_own_unset_member_is_another_start(lab):
    @lab.app.workflow(name=lab.queue)
    async def update(ctx, change): ...

    update.start({"$unset": ["phone"]}, key="ada")
    with pytest.raises(ConflictError):
        update.start({"$unset": ["name"]}, key="ada")


def test_a_plain_task_makes_no_more_requests_than_in_the_last_release(tmp_path_factory):
    counts = {}
    for release in (LAST, PRESENT):
        with node_in_memory() as url:
            environment = os.environ | {"QUORATE_URL": url, "PYTHONPATH": sources_of(release, tmp_path_factory)}
            output = subprocess.check_output([sys.executable, HERE / "count_requests.py"], env=environment, timeout=120)
        counts[release] = collections.Counter(json.loads(output))
    assert counts[PRESENT]["POST /v1/queues/default/complete"] == 20
    assert counts[PRESENT] <= counts[LAST]

"""Callers and workers of the last two releases and of this checkout work together. It needs git's history."""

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

OLDER, LAST, PRESENT = ALL = "1fec3ed8", "8cdfad10", "present"
SOURCES = "clients/python/src"
MODELS = "Plan", "Strict"
KEYED = "task", "batch", "workflow", "actor"


def sources_of(release, tmp_path_factory):
    root = HERE.parents[2]
    if release != PRESENT:
        archive = subprocess.check_output(["git", "archive", release, SOURCES], cwd=root)
        root = tmp_path_factory.mktemp(release)
        subprocess.run(["tar", "-xC", root], input=archive, check=True)
    return str(root / SOURCES)


@pytest.fixture(scope="module")
def failures(tmp_path_factory):
    """Starts a worker of each release. Returns a function that makes calls, and returns the wrong outcomes."""
    environments = {}

    def call(caller, calls):
        command = [sys.executable, "of_any_release.py", json.dumps(calls)]
        outcomes = json.loads(subprocess.check_output(command, cwd=HERE, env=environments[caller]))
        return {one: outcome for one, outcome in zip(calls, outcomes, strict=True) if outcome != "ok"}

    with node_in_memory() as url, contextlib.ExitStack() as workers:
        for release in ALL:
            own = {"QUORATE_URL": url, "RELEASE": release, "PYTHONPATH": sources_of(release, tmp_path_factory)}
            environments[release] = os.environ | own
            command = [sys.executable, "-m", "quorate_client.worker.cli", "of_any_release:app"]
            workers.callback(workers.enter_context(subprocess.Popen(command, cwd=HERE, env=os.environ | own)).kill)
        yield call


@pytest.mark.parametrize("caller", ALL)
def test_each_worker_returns_the_model_to_each_caller(failures, caller):
    calls = itertools.product(ALL, MODELS, ("result", *KEYED), [caller])
    # The older release cannot read a strict model of the last one, and neither of them can be changed.
    calls = [call for call in calls if {caller, call[0]} != {OLDER, LAST} or call[1] != "Strict"]
    assert failures(caller, calls) == {}


@pytest.mark.parametrize("first", [OLDER, LAST])
def test_this_client_repeats_the_call_of_a_release(failures, first):
    calls = list(itertools.product([PRESENT], MODELS, KEYED, [f"begun-by-{first}"]))
    assert failures(first, calls) == {}
    assert failures(PRESENT, calls) == {}


def test_each_release_repeats_the_start_of_each_other_one(failures):
    for index, caller in enumerate((*ALL, *ALL[:2])):
        calls = [(PRESENT, "Plan", "workflow", f"started-by-{first}") for first in ALL[: index + 1]]
        assert failures(caller, calls) == {}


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

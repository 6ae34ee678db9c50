"""The client under overload. No node is needed: the responses are given, and the clock is simulated."""

import asyncio
import heapq
import itertools
import random
import time
import types

import httpx
import pytest

from quorate_client import UnavailableError
from quorate_client.current.running import RunningTask, running
from quorate_client.tasks import result
from quorate_client.transport import http
from quorate_client.transport.overload import OVERLOAD_SECONDS, RETRIES_IDLE, RETRIES_MAX, RetryBudget
from quorate_client.transport.retries import PAUSE_MAX, SPREAD_MIN, Nodes
from quorate_client.worker.leased import Leased
from quorate_client.worker.protocol import Protocol
from quorate_client.worker.runs import commits
from quorate_client.worker.runs import protocol as run_protocol

NODES = ["http://a", "http://b", "http://c"]
DONE = {"status": "succeeded", "tasks": [], "results": [{"seen": 1}]}


def refusal(code="overloaded"):
    return httpx.Response(429, json={"code": code}, headers={"retry-after": "1"})


class Overload:
    """Plays the nodes and the clock. By default, the nodes refuse all requests before the time `until`."""

    def __init__(self):
        self.now = 0.0
        self.until = float("inf")
        self.sent_at = []
        self.refused = refusal()
        self.done = httpx.Response(200, json=DONE)
        self.admits = lambda: self.now >= self.until

    async def send(self, request, *, waits):
        self.sent_at.append(self.now)
        return self.done if self.admits() else self.refused

    @types.coroutine
    def sleep(self, seconds):
        yield seconds

    def run(self, *calls):
        """Runs the calls concurrently, and returns their results or errors."""
        results = [None] * len(calls)
        due = [(self.now, number) for number in range(len(calls))]
        while due:
            self.now, number = heapq.heappop(due)
            try:
                heapq.heappush(due, (self.now + calls[number].send(None), number))
            except StopIteration as end:
                results[number] = end.value
            except (UnavailableError, TimeoutError) as error:
                results[number] = error
        return results


@pytest.fixture
def busy(monkeypatch):
    busy = Overload()
    clock = types.SimpleNamespace(monotonic=lambda: busy.now, sleep=time.sleep)
    for module in (http, result, commits, run_protocol):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(random, "uniform", random.Random(1).uniform)
    return busy


@pytest.fixture
def caller(busy):
    return http.Caller(Nodes(NODES), busy, token=None, timeout=30.0)


def reads(caller, count):
    return [caller.read(dict, "/v1/orders/ord_1") for _ in range(count)]


async def in_task(call):
    token = running.set(RunningTask("tsk_1", "name", "mail", 1))
    try:
        return await call
    finally:
        running.reset(token)


def test_pauses_follow_retry_after_and_grow(busy, caller):
    [error] = busy.run(*reads(caller, 1))
    pauses = [later - earlier for earlier, later in itertools.pairwise(busy.sent_at)]
    assert isinstance(error, UnavailableError)
    assert 1 < pauses[0] <= 1 + SPREAD_MIN < max(pauses) <= 1 + PAUSE_MAX
    assert min(pauses) >= 1
    assert 29 <= busy.now <= 30


def test_long_overload_gets_few_attempts_for_each_call(busy, caller):
    errors = busy.run(*reads(caller, 1000))
    assert all(isinstance(error, UnavailableError) for error in errors)
    assert len(busy.sent_at) <= 1350


@pytest.mark.parametrize("seconds", [1, 20])
def test_batch_finishes_soon_after_the_overload(busy, caller, seconds):
    busy.until = seconds
    assert busy.run(*reads(caller, 2000)) == [DONE] * 2000
    assert busy.now < seconds + 5


def test_batch_finishes_while_a_third_of_the_requests_is_refused(busy, caller):
    admitted = itertools.cycle([True, True, False])
    busy.admits = lambda: next(admitted)
    assert busy.run(*reads(caller, 2000)) == [DONE] * 2000


def test_budget_has_limits():
    budget = RetryBudget(now=0.0)
    assert sum(budget.take(now=1000.0) for _ in range(2000)) == RETRIES_IDLE
    for _ in range(2000):
        budget.succeeded()
    assert sum(budget.take(now=1000.0) for _ in range(2000)) == RETRIES_MAX


def test_refusal_keeps_the_owner_of_a_queue(busy, caller):
    caller.nodes.forwarded("mail", caller.nodes.current, now=0.0)
    owner = caller.nodes.of("mail")
    busy.until = 1
    busy.run(caller.request("POST", "/v1/tasks", queue="mail"))
    assert caller.nodes.of("mail") == owner


def test_request_of_a_task_outlasts_the_overload(busy, caller):
    busy.until = 100
    assert busy.run(in_task(*reads(caller, 1))) == [DONE]


@pytest.mark.parametrize(("code", "seconds"), [("overloaded", OVERLOAD_SECONDS), ("inbox-full", 30)])
def test_request_of_a_task_has_a_time_limit(busy, caller, code, seconds):
    busy.refused = refusal(code)
    [error] = busy.run(in_task(*reads(caller, 1)))
    assert error.code == code
    assert seconds - 1 <= busy.now <= seconds


def test_wait_for_a_result_outlasts_the_overload_within_its_timeout(busy, caller):
    busy.until = 100
    [error] = busy.run(in_task(result.ended(caller, "tsk_2", 5.0)))
    assert isinstance(error, TimeoutError)
    assert busy.now <= 6
    assert busy.run(result.ended(caller, "tsk_2", None)) == [None]


def test_worker_reports_outlast_the_overload_and_need_no_budget(busy, caller, monkeypatch):
    monkeypatch.setattr(RetryBudget, "take", lambda self, now: False)
    busy.until = 100
    protocol = Protocol(caller, "worker", lease=10.0)
    task = Leased("tsk_1", "mail", {}, 1, "token", 10.0)
    reports = protocol.complete("mail", []), protocol.extend(task), commits.post(caller, "kind", [])
    assert busy.run(*reports) == [[], None, DONE["results"]]


def test_release_of_a_run_is_repeated_while_its_shard_is_overloaded(busy, caller):
    busy.until = 100
    busy.refused = httpx.Response(200, json={"results": [{"code": "overloaded"}]})
    run = Leased("w:kind:1", "kind", {}, 1, "token", 10.0)
    assert busy.run(Protocol(caller, "worker", lease=10.0).runs.release(run)) == [None]
    assert busy.now >= 100


def test_wait_for_a_connection_leaves_time_for_a_retry(busy):
    class Queued(http.AsyncIO):
        def is_full(self, *, waits):
            return True

        async def send_direct(self, exchange, *, waits):
            busy.now += 60
            return busy.done if busy.now > 60 else busy.refused

        async def sleep(self, seconds):
            busy.now += seconds

    caller = http.Caller(Nodes(NODES), Queued(verify=False), token=None, timeout=30.0)
    assert asyncio.run(caller.read(dict, "/v1/orders/ord_1")) == DONE

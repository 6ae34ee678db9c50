"""Which requests are sent again, when, and to which node. No node is needed: the answers are given."""

import json

import httpx
import pytest

from quorate_client import (
    ConflictError,
    InvalidRequestError,
    NodesUnreachableError,
    OutcomeUnknownError,
    UnavailableError,
)
from quorate_client.errors import ApiError
from quorate_client.transport.http import Caller, run_blocking
from quorate_client.transport.retries import PAUSE_MAX, SEARCH_SECONDS, Nodes, Retries

NODES = ["http://a", "http://b", "http://c"]


def problem(status, code, **headers):
    return httpx.Response(status, json={"code": code, "detail": "why", "trace_id": "t1"}, headers=headers)


class Answers:
    """Answers requests from a list, and records them."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.requests = []
        self.pauses = []

    async def send(self, request, *, waits):
        self.requests.append(request)
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def sleep(self, seconds):
        self.pauses.append(seconds)

    async def close(self):
        pass

    @property
    def hosts(self):
        return [request.url.host for request in self.requests]


def write(answers, timeout=30.0, nodes=NODES):
    caller = Caller(Nodes(nodes), answers, token="secret", timeout=timeout)
    return run_blocking(caller.write(dict, "POST", "/v1/orders", {"a": 1, "b": None}))


def test_a_lost_connection_leads_to_another_node_at_once_with_the_same_key():
    answers = Answers(httpx.ConnectError("refused"), httpx.ReadTimeout("late"), httpx.Response(201, json={"id": 1}))
    assert write(answers) == {"id": 1}
    assert sorted(answers.hosts) == ["a", "b", "c"]
    assert answers.pauses == []
    assert len({request.headers["idempotency-key"] for request in answers.requests}) == 1
    assert {request.headers["authorization"] for request in answers.requests} == {"Bearer secret"}
    assert json.loads(answers.requests[0].content) == {"a": 1}


def test_requests_stay_with_the_node_that_answered():
    answers = Answers(httpx.ConnectError("refused"), httpx.Response(200, json={}))
    caller = Caller(Nodes(NODES), answers, token=None, timeout=30.0)
    for _ in range(3):
        run_blocking(caller.read(dict, "/v1/orders/ord_1"))
    assert len(set(answers.hosts[1:])) == 1
    assert answers.hosts[0] != answers.hosts[1]


def test_the_pause_that_the_cluster_asks_for_is_kept():
    answers = Answers(
        problem(503, "no-quorum", **{"retry-after": "1"}),
        problem(429, "overloaded", **{"retry-after": "2"}),
        problem(504, "outcome-unknown"),
        httpx.Response(200, json={}),
    )
    write(answers)
    assert len(answers.requests) == 4
    assert answers.pauses[0] >= 1
    assert answers.pauses[1] >= 2
    assert 0 < answers.pauses[2] <= PAUSE_MAX


@pytest.mark.parametrize(
    ("status", "code", "kind"),
    [
        (422, "validation-failed", InvalidRequestError),
        (409, "illegal-transition", ConflictError),
        (500, "internal", ApiError),
    ],
)
def test_other_errors_are_raised_at_once_with_code_detail_and_trace(status, code, kind):
    answers = Answers(problem(status, code))
    with pytest.raises(kind) as raised:
        write(answers)
    assert len(answers.requests) == 1
    assert (raised.value.status, raised.value.code, raised.value.detail) == (status, code, "why")
    assert raised.value.trace_id == "t1"


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (problem(503, "no-quorum", **{"retry-after": "5"}), UnavailableError),
        (problem(504, "outcome-unknown", **{"retry-after": "5"}), OutcomeUnknownError),
    ],
)
def test_the_last_error_is_raised_when_no_time_is_left_for_the_next_attempt(answer, kind):
    answers = Answers(answer)
    with pytest.raises(kind):
        write(answers, timeout=1.0)
    assert answers.pauses == []


def test_unreachable_nodes_are_tried_in_rounds_with_growing_pauses():
    retries = Retries(deadline=100.0, nodes=2)
    pauses = [retries.pause(NodesUnreachableError("gone"), now=0.0) for _ in range(20)]
    assert pauses[0::2] == [0.0] * 10
    assert 0 < pauses[1] <= 0.1
    assert PAUSE_MAX / 2 <= pauses[-1] <= PAUSE_MAX
    assert retries.pause(NodesUnreachableError("gone"), now=0.0) == 0.0
    assert retries.pause(NodesUnreachableError("gone"), now=100.0) is None


def test_answers_of_proxies_are_errors_too():
    answers = Answers(httpx.Response(403, text="<html>go away</html>"))
    with pytest.raises(ApiError, match="http-403: <html>go away") as raised:
        write(answers)
    assert raised.value.code == "http-403"


def test_two_requests_that_fail_together_go_to_the_same_next_node():
    nodes = Nodes(NODES)
    failed = nodes.current
    nodes.leave(failed)
    following = nodes.current
    nodes.leave(failed)
    assert nodes.current == following != failed


@pytest.mark.parametrize("urls", [[], ["http://a", "ftp://b"]])
def test_nodes_need_an_address(urls):
    with pytest.raises(ValueError, match=r"http://127\.0\.0\.1:8080"):
        Nodes(urls)


def test_the_next_request_leaves_a_node_that_used_up_the_time_of_one():
    answers = Answers(httpx.ReadTimeout("frozen"), httpx.Response(200, json={}))
    caller = Caller(Nodes(NODES), answers, token=None, timeout=0.0)
    with pytest.raises(NodesUnreachableError):
        run_blocking(caller.send("GET", "/v1/tasks"))
    run_blocking(caller.send("GET", "/v1/tasks"))
    assert len(set(answers.hosts)) == 2


def test_requests_about_a_queue_find_its_owner_and_try_no_node_that_has_failed():
    nodes = Nodes(NODES)
    first = nodes.current
    failed, owner = (url for url in NODES if url != first)
    nodes.leave(failed, now=0.0)
    nodes.forwarded("mail", first, now=1.0)
    nodes.forwarded("mail", first, now=1.0)  # the answer to a concurrent request
    assert (nodes.of("mail"), nodes.of("other")) == (owner, first)
    nodes.leave(owner, now=2.0)
    assert nodes.of("mail") == first


def test_the_search_for_an_owner_that_is_not_in_the_list_pauses():
    nodes, visited = Nodes(NODES), []
    for _ in range(6):
        visited.append(nodes.of("mail"))
        nodes.forwarded("mail", visited[-1], now=0.0)
    assert (sorted(visited[:3]), set(visited[2:])) == (NODES, {visited[2]})
    nodes.forwarded("mail", visited[-1], now=SEARCH_SECONDS + 1)
    assert nodes.of("mail") != visited[-1]

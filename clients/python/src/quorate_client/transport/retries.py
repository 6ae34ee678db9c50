"""Decides when a request is sent again, and to which node. Uses no clock and no I/O."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from ..errors import ApiError, NodesUnreachableError
from ..values.backoff import backoff
from .settings import urls_of

RETRIED = frozenset({429, 502, 503, 504, 507})
"""Statuses after which the same request may succeed later. 504 is one of them, as every write can be repeated."""

OF_ONE_NODE = frozenset({"shutting-down", "not-ready", "too-many-connections", "body-memory-full"})
"""Codes that say something about the node that answered, and nothing about the others."""

PAUSE_MIN = 0.05
PAUSE_MAX = 2.0

SPREAD_MIN = 0.5
"""After the first 429, a random time up to this one comes on top of `Retry-After`. It doubles up to `PAUSE_MAX`."""

SEARCH_SECONDS = 60.0
"""In this time, the search for the owner of a queue tries each node at most once."""

AVOID_SECONDS = 600.0
"""Time for which a search leaves out a node that has failed. One that does not answer delays a call by seconds."""

QUEUES_MAX = 1000
"""Queues whose owner is remembered."""


class _Search(NamedTuple):
    node: str
    tried: frozenset[str]
    began: float


class Nodes:
    """The addresses of the nodes. All requests go to one of them, until it fails.

    Requests about a queue move on until they reach its owner, which saves the hop between two nodes.
    """

    def __init__(self, urls: Sequence[str]) -> None:
        self.urls = tuple(dict.fromkeys(urls_of(urls)))
        if not self.urls:
            raise ValueError("name at least one node, for example http://127.0.0.1:8080")
        # Clients that start together spread over the nodes.
        self._current = random.randrange(len(self.urls))
        self._searches: dict[str, _Search] = {}
        self._avoided_until: dict[str, float] = {}

    @property
    def current(self) -> str:
        return self.urls[self._current]

    def of(self, queue: str) -> str:
        search = self._searches.get(queue)
        return self.current if search is None else search.node

    def forwarded(self, queue: str, node: str, now: float) -> None:
        """This node has answered, but does not own the queue."""
        search = self._searches.get(queue)
        if node != self.of(queue) or (search is None and len(self._searches) >= QUEUES_MAX):
            return
        if search is None or now - search.began > SEARCH_SECONDS:
            search = _Search(node, frozenset(), now)
        tried = search.tried | {node}
        left = (url for url in self.urls if url not in tried and self._avoided_until.get(url, now) <= now)
        self._searches[queue] = _Search(next(left, node), tried, search.began)

    def leave(self, failed: str, now: float = 0.0) -> None:
        """Go to the next node, unless another request has done so already."""
        self._avoided_until[failed] = now + AVOID_SECONDS
        self._searches = {queue: search for queue, search in list(self._searches.items()) if search.node != failed}
        self.pass_over(failed)

    def pass_over(self, busy: str) -> None:
        """Like `leave`, but the node has not failed: it still gets the requests about the queues that it owns."""
        if busy == self.current:
            self._current = (self._current + 1) % len(self.urls)


@dataclass
class Retries:
    """The retries of one request."""

    deadline: float
    nodes: int
    failures: int = 0
    overload_deadline: float = 0.0
    """Replaces an earlier `deadline` while the error is `overloaded`."""
    refusals: int = 0
    refused_by_proxy: set[str] = field(default_factory=set)

    def is_final(self, error: ApiError | NodesUnreachableError, node: str) -> bool:
        """True if the request must not be sent again. A proxy's error is final when every node has got one."""
        if isinstance(error, NodesUnreachableError) or error.status in RETRIED:
            return False
        if not _is_of_proxy(error):
            return True
        self.refused_by_proxy.add(node)
        return len(self.refused_by_proxy) >= self.nodes

    def pause(self, error: ApiError | NodesUnreachableError, now: float) -> float | None:
        """Seconds until the next attempt, or `None` if there is no time left for one."""
        if isinstance(error, ApiError) and error.status == 429:
            return self._pause_after_refusal(error, now)
        self.failures += 1
        is_of_one_node = isinstance(error, NodesUnreachableError) or error.code in OF_ONE_NODE or _is_of_proxy(error)
        if is_of_one_node and self.failures % self.nodes:
            pause = 0.0
        else:
            longest = backoff(PAUSE_MIN, self.failures // self.nodes, PAUSE_MAX)
            pause = max(longest * random.uniform(0.5, 1.0), getattr(error, "retry_after", 0.0))
        return pause if now + pause < self.deadline else None

    def _pause_after_refusal(self, error: ApiError, now: float) -> float | None:
        """The random part keeps requests that were refused together from returning together."""
        deadline = max(self.deadline, self.overload_deadline) if error.code == "overloaded" else self.deadline
        least = max(error.retry_after, PAUSE_MIN)
        if now + least >= deadline:
            return None
        spread = min(backoff(SPREAD_MIN, self.refusals, PAUSE_MAX), deadline - now - least)
        self.refusals += 1
        pause = least + random.uniform(0.0, spread)
        if deadline > self.deadline:
            # Other errors keep their own time for retries.
            self.deadline = min(self.deadline + pause, deadline)
        return pause


def _is_of_proxy(error: ApiError) -> bool:
    """Each error of a node has a code. Proxies report a node that they cannot reach with 403, 404 or 500, too."""
    return "code" not in error.problem

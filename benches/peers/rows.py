"""The rows of the tables."""

from typing import NamedTuple

from common import AT_HALF
from postgres import LISTS, ONE, TWO
from postgres_api import SYSTEM as API
from quorate import DEFAULT, ONE_SHARD
from workflows import DBOS, RESTATE

CELERY = "Celery + Redis"
FASTAPI = "FastAPI + Celery"
BEST = (64, 256)


class Side(NamedTuple):
    """A system and its work. With several numbers of clients, each round counts the one with the highest rate."""

    system: str
    work: str
    clients: tuple[int, ...]


class Row(NamedTuple):
    """Quorate under one load, and perhaps another system under its own."""

    part: str
    what: str
    ours: Side
    theirs: Side | None = None

    @property
    def topic(self) -> str:
        """The row's name for `--only`."""
        return "latency" if self.ours.work.endswith(AT_HALF) else self.part

    def sides(self) -> list[Side]:
        return [self.ours, self.theirs] if self.theirs else [self.ours]


def versus(part: str, what: str, work: str, system: str, *clients: int, ours: str = DEFAULT) -> Row:
    """A row with the same load on both sides."""
    return Row(part, what, Side(ours, work, clients), Side(system, work, clients))


def orders(what: str, work: str, our_clients: int, system: str, their_clients: int) -> Row:
    return Row("orders", what, Side(DEFAULT, work, (our_clients,)), Side(system, work, (their_clients,)))


# PostgreSQL with more of the work that Quorate does.
FULLER = [
    versus("orders", what, work, system, *clients)
    for system in (API, LISTS)
    for what, work, clients in (
        ("confirmed orders", "checkout", BEST),
        ("one order at a time", "checkout", (1,)),
        ("baskets of three SKUs", "basket", BEST),
    )
]

SUMMARY = [
    versus("orders", "confirmed orders", "checkout", TWO, *BEST),
    versus("orders", "confirmed orders, one shard", "checkout", TWO, *BEST, ours=ONE_SHARD),
    versus("orders", "one order at a time", "checkout", TWO, 1),
    versus("orders", "one order at a time, one shard", "checkout", TWO, 1, ours=ONE_SHARD),
    versus("orders", "baskets of three SKUs", "basket", TWO, *BEST),
    *FULLER,
    versus("writes", "durable writes of 300 random bytes", "write", "etcd", *BEST),
    versus("tasks", "tasks done", "task", CELERY, 64),
    versus("workflows", "workflows of three steps", "workflow", RESTATE, 64),
    versus("orders", "orders at half of the highest rate", "checkout" + AT_HALF, TWO, *BEST),
    versus("orders", "baskets at half of the highest rate", "basket" + AT_HALF, TWO, *BEST),
]

DETAILS = [
    *(
        orders("confirmed orders", "checkout", ours, system, theirs)
        for ours, theirs in ((256, 256), (256, 64), (64, 64))
        for system in (TWO, ONE)
    ),
    *(orders("one order at a time", "checkout", 1, system, 1) for system in (TWO, ONE)),
    *(orders("baskets of three SKUs", "basket", clients, TWO, clients) for clients in BEST),
    *FULLER,
    orders("orders of one SKU", "hot-sku", 256, ONE, 64),
    orders("accepted orders", "place", 64, FASTAPI, 64),
    orders("confirmed orders", "checkout", 256, FASTAPI, 64),
    orders("confirmed orders", "checkout", 64, "Restate", 64),
    orders("one order at a time", "checkout", 1, "Restate", 1),
    Row("reads", "linearizable reads", Side(DEFAULT, "read", (64,))),
    *(versus("writes", "durable writes of 300 random bytes", "write", "etcd", clients) for clients in BEST),
    *(versus("tasks", "tasks enqueued", "enqueue", CELERY, clients) for clients in (1, 64, 256)),
    *(versus("tasks", "tasks done", "task", CELERY, clients) for clients in (1, 64, 256)),
    *(
        versus("workflows", "workflows of three steps", "workflow", system, clients)
        for clients in (1, 64)
        for system in (DBOS, RESTATE)
    ),
]

"""Workers with old and new code share an actor. They lose none of its messages, and no field of its state."""

import asyncio
import contextlib
import copy
import enum
import json
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple

import pydantic
import pytest
from typing_extensions import TypedDict

from quorate_client import Actor, Quorate
from quorate_client.worker import Worker

Size = enum.Enum("Size", {"SMALL": "small"})
MoreSizes = enum.Enum("Size", {"SMALL": "small", "LARGE": "large"})


def old_basket(app):
    @app.actor(retries=0)
    class Basket(Actor[list[str]]):
        def initial(self):
            return []

        def add(self, size: Size):
            self.state.append(size.value)

    return Basket


def new_basket(app):
    @app.actor(retries=0)
    class Basket(Actor[list[str]]):
        def add(self, size: MoreSizes, count: int = 1):
            self.state += [size.value] * count

        def wrap(self):
            self.state.append("wrapped")

    return Basket


@contextlib.asynccontextmanager
async def another_app(env):
    app = Quorate(env.url)
    try:
        yield app
    finally:
        await app.close()


@contextlib.asynccontextmanager
async def working(app):
    worker = Worker(app)
    running = asyncio.create_task(worker.run())
    try:
        yield
    finally:
        worker.stop()
        await running


async def test_an_unknown_message_waits_for_a_worker_that_knows_it(quorate_test):
    app = Quorate("http://127.0.0.1:1")
    old_basket(app)
    async with quorate_test(app) as env, another_app(env) as later:
        basket = new_basket(later)
        news = {
            "method": (basket.wrap,),
            "parameter": (basket.add, MoreSizes.SMALL, 2),
            "value": (basket.add, MoreSizes.LARGE),
        }
        await app.queues.configure("Basket", paused=True)
        for key, message in news.items():
            for one in ((basket.add, MoreSizes.SMALL), message, (basket.add, MoreSizes.SMALL)):
                await basket.ref(key).send(*one)
        await app.queues.configure("Basket", paused=False)
        await env.advance("3s")
        for key in news:
            info = await basket.ref(key).info()
            assert (info["state"], info["waiting"], info.get("last_error")) == (["small"], 2, None)
        env.worker.stop()
        async with working(later):
            await asyncio.gather(*[basket.ref(key).call(basket.add, MoreSizes.LARGE, 0) for key in news])
        middles = [(await basket.ref(key).state())[1:-1] for key in news]
        assert middles == [["wrapped"], ["small", "small"], ["large"]]


async def test_a_message_that_no_worker_knows_blocks_its_actor_and_can_be_skipped(quorate_test):
    app = Quorate("http://127.0.0.1:1")
    basket = old_basket(app)
    async with quorate_test(app) as env:
        ref = basket.ref("a")
        await app.caller.write(dict, "POST", "/v1/actors/Basket/a/calls/ad", {})
        await ref.send(basket.add, Size.SMALL)
        for by, is_blocked in (("9m", False), ("2m", True)):
            await env.settle()
            await app.caller.write(dict, "POST", "/admin/v1/test/clock", {"advance": by})
            await env.settle()
            assert ((await ref.info())["status"] == "blocked") == is_blocked
        assert "`ad` does not fit `Basket`" in (await ref.info())["last_error"]
        await ref.resume(skip=True)
        await env.settle()
        assert await ref.state() == ["small"]


@dataclass
class Line:
    sku: str
    count: int = 1


@dataclass(frozen=True)
class Tag:
    name: str


class Point(NamedTuple):
    x: int


class Notes(TypedDict):
    text: str


class Model(pydantic.BaseModel):
    sku: str
    count: int = 1


class Strict(Model, extra="forbid"):
    pass


class Open(Model, extra="allow"):
    pass


class Outer(pydantic.BaseModel):
    first_line: Model = pydantic.Field(alias="firstLine")
    rest: list[Line] = []
    notes: Notes | None = None


class Renamed(pydantic.BaseModel):
    cents: int

    @pydantic.model_validator(mode="before")
    @classmethod
    def from_euros(cls, data):
        return {"cents": data["euros"] * 100} if "euros" in data else data


@dataclass
class Order:
    lines: list[Line] = field(default_factory=list)
    last: Line | None = None


@dataclass
class Sale:
    sku: str
    count: int
    price: int


def line(sku, count=1, **unknown):
    return {"sku": sku, "count": count, **unknown}


def stored_after(annotation, stored, change):
    """`change` changes the state, or returns another one."""

    @Quorate("http://127.0.0.1:1").actor
    class Holder(Actor[annotation]):
        pass

    definition = Holder._definition
    state = definition.instance("a", copy.deepcopy(stored), 1, now=datetime.min, message_id="").state
    codec = definition.unknown_fields(state, stored, 1) or definition.codec
    other = change(state)
    return json.loads(json.dumps(codec.dump(state if other is None else other)))


def count_two(item):
    item.count = 2


A, B = line("a", note="of a"), line("b", note="of b")
A2, B2 = A | {"count": 2}, B | {"count": 2}
OUTER = {"firstLine": A, "rest": [B], "notes": {"text": "t", "by": "ada"}, "more": [1]}
CHANGES: dict[str, tuple[Any, Any, Any, Any]] = {
    "dataclass": (Line, A, count_two, A2),
    "copy of a dataclass": (Line, A, lambda state: replace(state, count=2), A2),
    "model": (Model, A, count_two, A2),
    "copy of a model": (Model, A, lambda state: state.model_copy(update={"count": 2}), A2),
    "model that forbids extras": (Strict, A, count_two, A2),
    "extra that a method sees and removes": (Open, A, lambda state: state.model_extra.clear(), line("a")),
    "model with an unset new field": (Model, A | {"$unset": [["note"]]}, count_two, A2),
    "inside of a model": (Outer, OUTER, lambda state: count_two(state.first_line), OUTER | {"firstLine": A2}),
    "root model": (
        pydantic.RootModel[list[Model]],
        {"$root": [A, B], "$unset": [["root", 0, "note"]]},
        lambda state: state.root.reverse(),
        [B, A],
    ),
    "typed dict": (Notes, {"text": "t", "by": "ada"}, lambda state: state | {"text": "u"}, {"text": "u", "by": "ada"}),
    "named tuple": (list[Point], [[1, 10], [2, 20]], lambda state: state[::-1], [[2, 20], [1, 10]]),
    "copy of a named tuple": (Point, [1, 10], lambda state: state._replace(x=2), [2, 10]),
    "set": (
        set[Tag],
        [{"by": "ada", "name": "y"}, {"by": "bob", "name": "x"}],
        lambda state: (state - {Tag("x")}) | {Tag("z")},
        [{"by": "ada", "name": "y"}, {"name": "z"}],
    ),
    "union": (Line | Sale, A | {"price": 5}, lambda state: replace(state, price=6), A | {"price": 6}),
    "other keys": (dict[int, Line], {"1": A, "2": B}, lambda state: {1: state[2]}, {"1": B}),
    "copies in a dict": (
        dict[str, Line],
        {"a": A, "b": B},
        lambda state: {"b": replace(state["b"], count=2), "c": Line("a")},
        {"b": B2, "c": line("a")},
    ),
    "removed and new item": (list[Line], [A, B], lambda state: [Line("c"), state[1]], [line("c"), B]),
    "second item of a kind": (list[Line], [A], lambda state: [Line("a"), *state], [line("a"), A]),
    "copies in a list": (list[Line], [A, B], lambda state: [replace(one, count=2) for one in state[::-1]], [B2, A2]),
    "deep copy": (
        list[Line],
        [A, line("a", 2, note="second")],
        lambda state: copy.deepcopy(state)[1:],
        [line("a", 2, note="second")],
    ),
    "moved object": (
        Order,
        {"lines": [A], "last": B},
        lambda state: Order([state.last], state.lines[0]),
        {"lines": [B], "last": A},
    ),
    "new object in the place of a moved one": (
        Order,
        {"lines": [], "last": B},
        lambda state: Order([state.last], Line("b")),
        {"lines": [B], "last": line("b")},
    ),
    "field that a validator reads": (
        Renamed,
        {"euros": 2, "note": "n"},
        lambda state: Renamed(cents=state.cents + 1),
        {"cents": 201, "note": "n"},
    ),
}


@pytest.mark.parametrize("name", CHANGES)
def test_an_unknown_field_stays_with_its_object(name):
    annotation, stored, change, expected = CHANGES[name]
    assert stored_after(annotation, stored, change) == expected


async def test_each_message_of_a_turn_keeps_an_unknown_field_and_an_upgrade_drops_it(quorate_test):
    def release(app, kind, version=1):
        @app.actor(version=version)
        class Stock(Actor[kind]):
            def initial(self):
                return Sale("a", 0, 5)

            def add(self):
                self.state.count += 1

        return Stock

    app = Quorate("http://127.0.0.1:1")
    first = release(app, Sale)
    async with quorate_test(app) as env:
        await first.ref("a").call(first.add)
        env.worker.stop()
        for version, expected in ((1, line("a", 4, price=5)), (2, line("a", 7))):
            async with another_app(env) as later:
                stock = release(later, Line, version)
                for _ in range(2):
                    await stock.ref("a").send(stock.add)
                async with working(later):
                    await stock.ref("a").call(stock.add)
                assert (await stock.ref("a").info())["state"] == expected

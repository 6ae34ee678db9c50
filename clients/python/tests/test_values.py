"""Arguments and results arrive as the annotations say, or are refused."""

from __future__ import annotations

import enum
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Generic, Literal, NamedTuple, NewType, TypeVar
from uuid import UUID

import pydantic
import pytest
from typing_extensions import NotRequired, TypedDict

from quorate_client import Quorate

if TYPE_CHECKING:
    from fractions import Fraction

T = TypeVar("T")
ID = UUID(int=7)
NOW = datetime(2026, 3, 1, 12, 30, 0, 120, timezone(timedelta(hours=2)))
OrderId = NewType("OrderId", UUID)


class Color(enum.Enum):
    RED = "red"


class Planet(enum.Enum):
    EARTH = (6, 10)


class Access(enum.Flag):
    READ = 1
    WRITE = 2


@dataclass(frozen=True)
class Line:
    price: Decimal
    parts: tuple[Line, ...] = ()
    note: str = field(default="", init=False)


@dataclass(frozen=True)
class GiftLine(Line):
    pass


@dataclass
class Cents:
    amount: int

    def __post_init__(self):
        self.amount *= 100


@dataclass
class Box(Generic[T]):
    content: T


@dataclass
class Cat:
    kind: Literal["cat"]


@dataclass
class Dog:
    kind: Literal["dog"]


class Point(NamedTuple):
    x: Decimal
    y: int


class Meta(TypedDict):
    at: NotRequired[datetime]


class Customer(pydantic.BaseModel):
    id: UUID = pydantic.Field(alias="customerId")
    born: date | None = None
    tags: set[str] = set()


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


def task_with(annotation):
    def function(value):
        return value

    if annotation is not None:
        function.__annotations__ = {"value": annotation, "return": annotation}
    return Quorate("http://127.0.0.1:1").task(function)


def on_the_wire(annotation, value):
    return json.loads(task_with(annotation).s(value).encode())["payload"]["args"][0]


def arrived(annotation, data):
    return task_with(annotation).parameters.load([data], {})[0][0]


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (datetime, NOW),
        (datetime, datetime(2026, 1, 1)),
        (date, NOW.date()),
        (time, NOW.timetz()),
        (timedelta, timedelta(days=99_999, microseconds=1)),
        (timedelta, timedelta(seconds=-10)),
        (timedelta, timedelta(0)),
        (Decimal, Decimal("1.10")),
        (OrderId, ID),
        (Path, Path("/tmp/a")),
        (bytes, b"\x00\xff"),
        (Color, Color.RED),
        (Planet, Planet.EARTH),
        (Access, Access.READ | Access.WRITE),
        (Literal[Color.RED], Color.RED),
        (set[int], {1, 2}),
        (set, {"a"}),
        (frozenset[UUID], frozenset({ID})),
        (tuple[int, Decimal], (1, Decimal(2))),
        (Sequence[date], [NOW.date()]),
        (dict[int, int], {7: 2}),
        (dict[bool, int], {True: 2}),
        (dict[tuple[int, int], str], {(1, 2): "a"}),
        (Mapping[UUID, list[Color]], {ID: [Color.RED]}),
        (dict[str, Decimal], {"7": Decimal(1)}),
        (Line, Line(Decimal(1), (Line(Decimal(2)),))),
        (Box[UUID], Box(ID)),
        (Point, Point(Decimal(1), 2)),
        (Meta, {"at": NOW}),
        (Customer, Customer(customerId=ID, tags={"a"})),
        (list[Customer], [Customer(customerId=ID, born=NOW.date())]),
        (Annotated[UUID, "order"], ID),
        ("UUID | None", None),
        ("list[UUID] | None", [ID]),
        (datetime | date, NOW.date()),
        (date | datetime, NOW),
        (Decimal | int, 3),
        (int | Decimal, Decimal(3)),
        (Cat | Dog, Dog("dog")),
        (list[int] | list[UUID], [ID]),
        (datetime | str, "2026-01-01T00:00:00"),
        (Any, {"a": [1.5, None, True]}),
        (int, "a wrong annotation of a JSON type is no obstacle"),
        ("Fraction", "nor is one that only type checkers know"),
    ],
)
def test_a_value_arrives_as_it_was_sent(annotation, value):
    got = arrived(annotation, on_the_wire(annotation, value))
    assert (got, type(got)) == (value, type(value))
    parameters = task_with(annotation).parameters
    assert parameters.load_result(json.loads(json.dumps(parameters.dump_result(value)))) == value


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (None, {7: 2}),
        (None, [{"a": {None: 1}}]),
        (None, NOW),
        (None, {1}),
        (None, "\ud800"),
        (dict, {7: 2}),
        (dict[str, int], {7: 2}),
        (dict[int | str, int], {7: 2}),
        (float, Decimal(1)),
        (date, NOW),
        (UUID, "no id"),
        (bytes, "text"),
        (UUID | str, ID),
        (tuple[int, int], (1, 2, 3)),
        (Line, GiftLine(Decimal(1))),
        (Cents, Cents(1)),
        (Login, Login(password="secret")),
    ],
)
def test_a_value_that_would_change_is_refused(annotation, value):
    with pytest.raises(TypeError, match="the arguments of `function`"):
        on_the_wire(annotation, value)


def test_the_payload_is_plain_json():
    sent = on_the_wire(
        tuple[datetime, timedelta, Decimal, bytes, set[int]], (NOW, timedelta(1, 30), Decimal("1.10"), b"a", {2, 1})
    )
    assert sent == ["2026-03-01T12:30:00.000120+02:00", "P1DT30S", "1.10", "YQ==", [1, 2]]


def test_the_json_forms_of_other_programs_are_read():
    assert arrived(datetime, "2026-03-01T10:30:00.000120999Z") == NOW
    assert arrived(timedelta, 90) == arrived(timedelta, "PT1M30S") == timedelta(seconds=90)
    assert arrived(Decimal, 1.1) == Decimal("1.1")
    assert arrived(Cat, {"kind": "cat", "newer": 1}) == Cat("cat")
    assert arrived(UUID, on_the_wire(UUID, str(ID))) == ID
    with pytest.raises(TypeError, match="`value`: badly formed"):
        arrived(UUID, "no id")


def test_variable_and_named_arguments_have_annotations_too():
    def function(first: Fraction, *ids: UUID, at: datetime, **prices: Decimal): ...

    parameters = Quorate("http://127.0.0.1:1").task(function).parameters
    given = [1, ID, ID], {"at": NOW, "mug": Decimal(1)}
    assert parameters.load(*json.loads(json.dumps(parameters.dump(*given)))) == given

"""A model of pydantic arrives with all that a program can observe of it, or is refused."""

import enum
import json
import threading
from dataclasses import dataclass
from datetime import date
from typing import Literal
from uuid import UUID, uuid4

import pydantic
import pytest

from quorate_client import Quorate


class Address(pydantic.BaseModel):
    city: str = "Oslo"
    zip_code: str | None = pydantic.Field(None, alias="zip")


@dataclass
class Parcel:
    to: Address


class Change(pydantic.BaseModel):
    nickname: str | None = None
    phone: str | None = None
    home: Address = Address()
    others: list[Address] = []
    named: dict[str, Address] = {}
    parcel: Parcel | None = None


class Special(Change):
    pass


class Event(pydantic.BaseModel, extra="forbid"):
    id: UUID = pydantic.Field(default_factory=uuid4)
    note: str = ""


class Events(pydantic.RootModel[list[Event]]):
    pass


class Open(pydantic.BaseModel, extra="allow"):
    size: int = 1
    _lock: object = pydantic.PrivateAttr(default_factory=threading.Lock)
    _token: str = ""


class Color(str, enum.Enum):
    RED = "red"


def changed(model, change):
    change(model)
    return model


def observed(model):
    return type(model), model.model_dump(), model.model_dump(exclude_unset=True), model.model_fields_set


def task_with(annotation):
    def function(value): ...

    function.__annotations__ = {"value": annotation, "return": annotation}
    return Quorate("http://127.0.0.1:1").task(function)


def sent(task, value):
    return json.loads(task.s(value).encode())["payload"]["args"][0]


@pytest.mark.parametrize(
    "model",
    [
        Change(nickname="kat"),
        Change(phone=None),
        Change(home=Address(zip="0150"), others=[Address(), Address(city="Oslo")], named={"a": Address(zip=None)}),
        Change(parcel=Parcel(Address(city="Bergen"))),
        changed(Change(), lambda model: model.others.append(Address(zip="1"))),
        changed(Change(), lambda model: setattr(model, "phone", "555")),
        Event(),
        Events([Event(), Event(note="")]),
        Open(color="red"),
    ],
)
def test_a_model_arrives_with_its_values_and_its_unset_fields(model):
    task = task_with(type(model))
    assert observed(task.parameters.load([sent(task, model)], {})[0][0]) == observed(model)
    result = json.loads(json.dumps(task.parameters.dump_result(model)))
    assert observed(task.parameters.load_result(result)) == observed(model)


def test_an_argument_leaves_out_unset_fields_and_a_result_lists_them():
    task = task_with(Address)
    assert sent(task, Address(zip="1")) == {"zip": "1"}
    assert task.parameters.dump_result(Address(zip="1")) == {"city": "Oslo", "zip": "1", "$unset": [["city"]]}


@pytest.mark.parametrize(
    ("annotation", "model", "place"),
    [
        (Change, Special(), "`Change`"),
        (Open, changed(Open(), lambda model: setattr(model, "_token", "t")), "`Open._token`"),
        (Open, Open(color=Color.RED), "`Open.color`"),
        (Open, Open(pair=(1, 2)), "`Open.pair`"),
    ],
)
def test_a_model_that_would_change_is_refused_with_the_place(annotation, model, place):
    with pytest.raises(TypeError, match=f"{place} would change"):
        sent(task_with(annotation), model)


def test_a_result_may_lose_its_private_attributes():
    model = changed(Open(size=2), lambda model: setattr(model, "_token", "t"))
    assert task_with(Open).parameters.dump_result(model) == {"size": 2}


def test_a_validator_that_removes_the_list_of_unset_fields_does_no_harm():
    class Tolerant(Event):
        @pydantic.model_validator(mode="before")
        @classmethod
        def ignore_mark(cls, data):
            return {name: item for name, item in data.items() if name != "$unset"}

    model = Tolerant()
    parameters = task_with(Tolerant).parameters
    assert observed(parameters.load_result(parameters.dump_result(model))) == observed(model)


@pytest.mark.parametrize("extra", ["ignore", "forbid", "allow"])
def test_a_recorded_value_keeps_its_default_after_a_deploy(extra):
    class Before(pydantic.BaseModel, extra=extra):
        seats: int = 1

    class After(pydantic.BaseModel, extra=extra):
        seats: int = 5

    writer = task_with(Before).parameters.with_use("input")
    reader = task_with(After).parameters
    [as_input], _ = reader.load_recorded(*writer.dump([Before()], {}))
    as_result = reader.load_recorded_result(writer.dump_result(Before()))
    assert observed(as_input) == observed(as_result) == (After, {"seats": 1}, {}, set())


@pytest.mark.parametrize("extra", ["ignore", "forbid", "allow"])
def test_a_union_keeps_models_apart_that_differ_only_in_unset_fields(extra):
    class Cat(pydantic.BaseModel, extra=extra):
        kind: Literal["cat"] = "cat"

    class Dog(pydantic.BaseModel, extra=extra):
        kind: Literal["dog"] = "dog"
        age: int | None = None

    class Fish(pydantic.BaseModel, extra=extra):
        kind: str = "fish"

    class Home(pydantic.BaseModel, extra=extra):
        pet: Cat | Dog = pydantic.Field(discriminator="kind")
        age: int | None = None

    for annotation, model in [(Cat | Dog, Dog()), (Cat | Fish, Fish()), (Home, Home(pet=Dog()))]:
        parameters = task_with(annotation).parameters
        calls = [parameters.with_use(use).dump([model], {}) for use in ("argument", "input")]
        result = parameters.load_recorded_result(parameters.dump_result(model))
        for arrived in (result, *(parameters.load(*call)[0][0] for call in calls)):
            assert observed(arrived) == observed(model)


def test_a_union_reads_the_strict_model_that_release_0_1_3_has_stored():
    stored = {"id": str(uuid4()), "note": "", "$unset": [["note"]]}
    model = task_with(Address | Event).parameters.load_result(stored)
    assert (type(model), model.model_fields_set) == (Event, {"id"})


@pytest.mark.parametrize(
    ("annotation", "result", "place"),
    [
        (Open, Open(held={"until": date(2031, 5, 1)}), "`Open.held.until` would change"),
        (Open | Address, Open(until=date(2031, 5, 1)), "`Open.until` would change"),
        (Open, Open(thing=object()), "`Open.thing` has no JSON"),
        (Parcel, Parcel(object()), "`to`: expected Address"),
        (dict, {"held": {"until": date(2031, 5, 1)}}, "`held`: `until`: date is no JSON"),
    ],
)
def test_a_result_that_cannot_be_stored_names_its_field(annotation, result, place):
    with pytest.raises(TypeError, match=place):
        task_with(annotation).parameters.dump_result(result)

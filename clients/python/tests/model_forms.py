"""Models in many shapes. As a script, it prints the JSON that the client of any release gives them for some uses."""

import json
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Literal
from uuid import UUID, uuid4

import pydantic

from quorate_client import Actor, Quorate

USES = "argument", "input", "result", "state"


def examples(extra: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yields a name, an annotation and a value."""

    class Base(pydantic.BaseModel, extra=extra):
        pass

    class Change(Base):
        name: str | None = None
        zip_code: str | None = pydantic.Field(None, alias="zip")
        tags: list[str] = pydantic.Field(default_factory=list)

    class Event(Base):
        id: UUID = pydantic.Field(default_factory=uuid4)
        change: Change = Change()

    class Cat(Base):
        kind: Literal["cat"] = "cat"

    class Dog(Base):
        kind: Literal["dog"] = "dog"
        age: int | None = None

    class Home(Base):
        pet: Cat | Dog = pydantic.Field(discriminator="kind")

    class Size(Base):
        width: int
        height: int

    class Line(Base):
        width: int
        height: int = 0

    class SizeWithId(Size):
        id: UUID

    class LineWithId(Line):
        id: UUID = pydantic.Field(default_factory=uuid4)

    @dataclass
    class Draft:
        event: Event

    change = Change(zip="0150")
    # The id is unset, but the same in each process.
    event = Event.model_construct({"change"}, id=UUID(int=1), change=change)
    events = pydantic.RootModel[list[Event]]
    yield "alias", Change, change
    yield "explicit none", Change | None, Change(name=None)
    yield "random default", Event, event
    yield "root", events, events([event])
    yield "containers", dict[str, list[Event]], {"a": [event]}
    yield "dataclass", Draft, Draft(event)
    yield "discriminator", Home, Home(pet=Dog())
    yield "union of lists", list[Cat] | list[Event], [event]
    yield "union with a required field", Size | Line, Line(width=1)
    # Only a form without `$unset` tells the members of these unions apart.
    yield "inexact root", dict[str, Any] | events, events([event])
    yield "inexact random default", SizeWithId | LineWithId, LineWithId.model_construct({"width"}, width=1, id=event.id)
    for value in (Cat(), Dog(), Dog(age=1), Change(), change, event):
        yield f"union with {value!r}", Cat | Dog | Change | Event, value


class Case:
    """Writes and reads a value as a task, a workflow and an actor do."""

    def __init__(self, app: Quorate, annotation: Any, value: Any) -> None:
        def echo(value: annotation) -> annotation: ...

        async def flow(ctx: Any, value: annotation) -> None: ...

        class Holder(Actor[annotation]):
            pass

        self.value = value
        # The hash includes the name, so each case has its own app.
        self.child = Quorate(app.nodes).task(name="echo")(echo)
        self.task = self.child.parameters
        self.workflow = app.workflow(name=uuid4().hex)(flow).parameters
        self.actor = app.actor(name=uuid4().hex)(Holder).ref("a")._definition

    def write(self, use: str) -> str | None:
        writers = {
            "argument": lambda: self.task.dump([self.value], {}),
            "input": lambda: self.workflow.dump([self.value], {}),
            "result": lambda: self.task.dump_result(self.value),
            "state": lambda: self.actor.codec.dump(self.value),
            "hash": self.hash,
        }
        return text_of(writers[use])

    def read(self, use: str, text: str) -> Any:
        data = json.loads(text)
        readers = {
            "argument": lambda: self.task.load(*data)[0][0],
            "input": lambda: self.workflow.load_recorded(*data)[0][0],
            "result": lambda: self.task.load_recorded_result(data),
            "state": lambda: self.actor.load(data, lambda: None),
        }
        return readers[use]()

    def hash(self) -> str:
        """The hash that a journal has for a child with this value."""
        # Early releases lack these modules.
        from quorate_client.durable.call_options import NO_OPTIONS
        from quorate_client.durable.targets import op_for

        return op_for(self.child, [self.value], {}, NO_OPTIONS).hash


def text_of(write: Callable[[], Any]) -> str | None:
    """Returns `None` if the client refuses the value."""
    try:
        return json.dumps(write())
    except TypeError:
        return None


def cases() -> dict[str, Case]:
    app = Quorate("http://127.0.0.1:1")
    return {
        f"{name}, extra={extra}": Case(app, annotation, value)
        for extra in ("ignore", "forbid", "allow")
        for name, annotation, value in examples(extra)
    }


if __name__ == "__main__":
    print(json.dumps([[name, use, case.write(use)] for name, case in cases().items() for use in sys.argv[1:]]))

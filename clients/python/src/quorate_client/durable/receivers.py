"""The receivers of messages and signals. Both workflows and actors send to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, ParamSpec

from ..tasks.task import Task, TaskApp
from ..values.models import Use
from .values import bound_parameters, check_size, dump_call, limit_of

P = ParamSpec("P")


@dataclass(frozen=True)
class Inbox:
    """The signals of one name in a run. It is a target of `ctx.send` and `Actor.send`."""

    kind: str
    key: str
    name: str


@dataclass(frozen=True)
class ActorMethod(Generic[P]):
    """A method of one actor. It is a target of `ctx.send` and `Actor.send`."""

    kind: str
    key: str
    method: Method


class Method:
    """A method that takes messages."""

    def __init__(self, app: TaskApp, kind: str, name: str, function: Callable[..., Any]) -> None:
        self.name = name
        self.parameters = bound_parameters(function)
        self.task: Task[..., Any, Any] = Task(app, function, f"{kind}.{name}", {})
        """The method runs like an attempt of this task."""

    def dump(self, args: Sequence[Any], kwargs: Mapping[str, Any], use: Use = "input") -> dict[str, Any]:
        """`{args, kwargs?}` of a message."""
        return dump_call(self.task.name, self.parameters.with_use(use), args, kwargs)

    def message(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        """`{method, args, kwargs?}` in a commit. Raises `ValueError` if the cluster would refuse its size."""
        message = {"method": self.name, **self.dump(args, kwargs)}
        check_size(f"the message to `{self.task.name}`", message, limit_of(self.task.app))
        return message

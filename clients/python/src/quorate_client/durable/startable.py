"""`Startable`: a workflow as its callers see it, with its input and the options of a new run."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Mapping, Sequence
from typing import Any, Generic, ParamSpec, TypeVar, cast

from typing_extensions import Self, TypedDict, Unpack

from ..values.models import Use
from ..values.parameters import Arguments, Parameters
from ..values.spans import Span, span_text, time_left
from .kinds import Kind
from .values import dump_call

P = ParamSpec("P")
R = TypeVar("R")


class StartOptions(TypedDict, total=False):
    key: str | None
    """Names the run. A second start with the same key and arguments finds the first one. By default it is random."""
    delay: Span | None
    deadline: Span | None
    """The run is cancelled after this time."""
    priority: int
    """0 to 9. Runs with higher numbers come first."""
    signal: tuple[str, Any] | None
    """The name and the data of a signal. It is also delivered if the run exists."""
    reuse: bool
    """If the key's run has ended, or ends without having read `signal`, a new run begins."""


class Startable(Kind, Generic[P, R]):
    """The base of `WorkflowDef`. `P` are the parameters of the workflow, and `R` is its result."""

    parameters: Parameters
    options: StartOptions

    def with_options(self, **options: Unpack[StartOptions]) -> Self:
        """The same workflow with other options: `fulfil.with_options(key="ord_1", delay="1h").start(…)`."""
        if unknown := options.keys() - StartOptions.__annotations__.keys():
            raise TypeError(
                f"`{min(unknown)}` is no option of a run; those are {', '.join(StartOptions.__annotations__)}"
            )
        changed = copy.copy(self)
        changed.options = cast(StartOptions, {**self.options, **options})
        return changed

    def settings(self) -> dict[str, Any]:
        """The times and the priority of a new run, as the API reads them."""
        spans = {"delay": self.options.get("delay"), "deadline": self.options.get("deadline")}
        settings: dict[str, Any] = {name: span_text(time_left(one)) for name, one in spans.items() if one is not None}
        if priority := self.options.get("priority"):
            settings["priority"] = priority
        return settings

    def dump_input(self, args: Sequence[Any], kwargs: Mapping[str, Any], use: Use = "input") -> dict[str, Any]:
        return dump_call(self.name, self.parameters.with_use(use), args, kwargs)

    def load_input(self, data: Any) -> Arguments:
        """The arguments for the function, as a copy. Raises `TypeError` if they do not fit."""
        args, kwargs = self._arguments(copy.deepcopy(data))
        self.parameters.check(args, kwargs)
        return self.parameters.load_recorded(args, kwargs)

    def _arguments(self, data: Any) -> Arguments:
        """Programs in other languages may send the keyword arguments, or the only argument."""
        if data is None:
            return [], {}
        if isinstance(data, dict):
            args, kwargs = data.get("args", []), data.get("kwargs", {})
            if data and data.keys() <= {"args", "kwargs"} and isinstance(args, list) and isinstance(kwargs, dict):
                return args, kwargs
            with contextlib.suppress(TypeError):
                self.parameters.check((), data)
                return [], data
        return [data], {}

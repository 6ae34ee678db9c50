"""`ActorDef`: the class of an actor as its app knows it, with the types of its state and its methods."""

from __future__ import annotations

import contextlib
import functools
import inspect
import sys
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from typing import Any, get_args, get_origin

from ..durable.kinds import Kind, KindApp
from ..durable.receivers import Method
from ..values.codecs import PLAIN, Codec, Scope, codec_of, resolve
from ..values.spans import Span, span_text
from ..values.unknown_fields import UnknownFields, missing_field

in_turn: ContextVar[bool] = ContextVar("quorate_in_turn", default=False)


class StateError(TypeError):
    """The stored state does not fit its annotation. Only other code can help."""


class ActorDef(Kind):
    def __init__(
        self,
        app: KindApp,
        cls: type[Any],
        base: type,
        name: str,
        *,
        version: int,
        expires: Span | None,
        retries: int,
        lanes: int,
    ) -> None:
        """`base` is `Actor`. Its own methods take no messages."""
        super().__init__(app, name, module=cls.__module__, version=version, lanes=lanes)
        if retries < 0:
            raise ValueError(f"`retries` of `{name}` must not be negative")
        self.cls = cls
        self.expires = None if expires is None else span_text(expires)
        self.retries = retries
        self._base = base
        self.methods = {
            one: Method(app, name, one, function)
            for one in dir(cls)
            if self.may_take(one) and inspect.isfunction(function := inspect.getattr_static(cls, one))
        }

    def may_take(self, name: str) -> bool:
        """False if no version of the class can take messages of this name."""
        return not name.startswith("_") and not hasattr(self._base, name)

    @staticmethod
    def is_in_turn() -> bool:
        """True inside of the method of any actor."""
        return in_turn.get()

    def method(self, function: Callable[..., Any]) -> Method:
        """Takes `Cart.add` and `self.add`."""
        name = getattr(function, "__name__", repr(function))
        plain = getattr(function, "__func__", function)
        if name not in self.methods or all(vars(owner).get(name) is not plain for owner in self.cls.__mro__):
            raise TypeError(f"`{name}` takes no messages of `{self.name}`; those that do: {', '.join(self.methods)}")
        return self.methods[name]

    def instance(self, key: str, state: Any, version: int | None, *, now: datetime, message_id: str) -> Any:
        """An actor with a stored state, which it may change. Without a `version` there is no such state."""
        actor = self.cls()
        actor.key, actor.now, actor.message_id = key, now, message_id
        if not version:
            actor.state = actor.initial()
        elif version < self.version:
            actor.state = self._converted(actor.upgrade(state, version))
        elif version > self.version:
            actor.state = self._load_newer(state, version, actor.initial)
        else:
            actor.state = self.load(state, actor.initial)
        return actor

    def unknown_fields(self, state: Any, stored: Any, version: int | None) -> UnknownFields | None:
        """The fields of the stored JSON that the loaded state lacks. An upgrade drops them."""
        if version != self.version or self.codec is PLAIN:
            return None
        return UnknownFields.find(self.codec, state, stored)

    def load(self, state: Any, initial: Callable[[], Any]) -> Any:
        """A `TypedDict` needs its required keys, unless the initial state lacks some, too."""
        try:
            return self._exact.load(state)
        except (TypeError, ValueError) as error:
            try:
                self._exact.load(self.codec.dump(initial()))
            except (TypeError, ValueError):
                with contextlib.suppress(TypeError, ValueError):
                    return self.codec.load(state)
            advice = "give the field a default, or raise `version` and write `upgrade`"
            raise StateError(f"the state does not fit `{self.name}`: {error}; {advice}") from error

    def _converted(self, upgraded: Any) -> Any:
        """The result of `upgrade` as a value of the state's type."""
        try:
            return self.codec.load(self.codec.dump(upgraded))
        except (TypeError, ValueError) as error:
            advice = "return a value of the state's type, or its JSON"
            raise StateError(f"the result of `upgrade` does not fit `{self.name}`: {error}; {advice}") from error

    def _load_newer(self, state: Any, version: int, initial: Callable[[], Any]) -> Any:
        """Reads the state of a newer version, unless a field of this version is gone or has another type."""
        refusal = f"version {self.version} of `{self.name}` cannot read the state of version {version}"
        advice = "deploy the newer code to this process"
        try:
            value = self.load(state, initial)
            # A further value of a `Literal` raises `ValueError`, but is read correctly.
            with contextlib.suppress(ValueError):
                self._strict.load(state)
        except TypeError as error:
            reason = error.__cause__ if isinstance(error, StateError) else error
            raise StateError(f"{refusal}: {reason}; {advice}") from error
        if missing := missing_field(self.codec.dump(value), state, "state"):
            raise StateError(f"{refusal}: `{missing}` is not stored; {advice}")
        return value

    @functools.cached_property
    def codec(self) -> Codec:
        return codec_of(self._annotation, Scope(use="state"))

    @functools.cached_property
    def _exact(self) -> Codec:
        return codec_of(self._annotation, Scope(use="state", needs_keys=True))

    @functools.cached_property
    def _strict(self) -> Codec:
        """Also checks JSON's own types, such as `int`."""
        return codec_of(self._annotation, Scope(use="state", is_strict=True))

    @functools.cached_property
    def _annotation(self) -> Any:
        """`S` in `Actor[S]`, or else the result of `initial`."""
        for cls in self.cls.__mro__:
            for base in vars(cls).get("__orig_bases__", ()):
                if get_origin(base) is self._base and not getattr(base, "__parameters__", ()):
                    return resolve(get_args(base)[0], vars(sys.modules[cls.__module__]))
        initial = self.cls.initial
        return resolve(initial.__annotations__.get("return", Any), initial.__globals__)

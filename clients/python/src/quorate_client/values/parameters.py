"""`Parameters` checks the arguments of a function, and converts them and its result as its annotations say."""

from __future__ import annotations

import copy
import functools
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter
from typing import Any

from .codecs import PLAIN, Codec, Scope, codec_of, plain, resolve
from .models import Use, unstable_field

Arguments = tuple[list[Any], dict[str, Any]]

_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_VARIABLE = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
_SHAPES_MAX = 64


class Parameters:
    """Annotations are read on first use, because they may name classes further down in the module."""

    def __init__(self, function: Callable[..., Any], use: Use = "argument") -> None:
        self._use = use
        self._uses = {use: self}
        self._function = innermost(function)
        self._inner = signature_of(function)
        self._outer = self._inner
        """Differs from `_inner` if a decorator wraps the function."""
        if inspect.isfunction(function) and hasattr(function, "__wrapped__"):
            self._outer = signature_of(function, follow_wrapped=False)
        parameters = self._inner.parameters.values()
        self._names = [one.name for one in parameters if one.kind in _POSITIONAL]
        self._more = [next((one.name for one in parameters if one.kind is kind), "*") for kind in _VARIABLE]
        """The names of `*args` and `**kwargs`."""
        self._fitting: set[tuple[object, ...]] = set()
        """The counts and names of arguments that have passed `check`."""

    def check(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Raises `TypeError` if the function cannot take these arguments."""
        shape = len(args), *kwargs
        if shape not in self._fitting:
            self._bind(args, kwargs)
            if len(self._fitting) < _SHAPES_MAX:
                self._fitting.add(shape)

    def has(self, name: str) -> bool:
        """True if a parameter has this name."""
        return name in self._inner.parameters and name not in self._more

    def allows(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """True if the function takes these arguments, and they fit all annotations, also those such as `int`."""
        try:
            self.check(args, kwargs)
            self._convert(args, kwargs, Codec.dump, self._checking)
        except TypeError:
            return False
        return True

    def _bind(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        try:
            self._inner.bind(*args, **kwargs)
        except TypeError:
            # A decorator may supply arguments, or have parameters of its own.
            self._outer.bind(*args, **kwargs)
            if all(one.kind in _VARIABLE for one in self._outer.parameters.values()):
                self._inner.bind_partial(*args, **kwargs)

    def dump(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
        """The arguments as JSON values. Raises `TypeError` if one would change on the way."""
        return self._convert(args, kwargs, Codec.dump, self._codecs)

    def with_use(self, use: Use) -> Parameters:
        """The same parameters, for values that have another use."""
        if use not in self._uses:
            other = self._uses[use] = copy.copy(self)
            other._use = use
            vars(other).pop("_codecs", None)
        return self._uses[use]

    def load(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
        """The arguments for the function. Raises `TypeError` if one does not fit its annotation."""
        return self._convert(args, kwargs, Codec.load, self._codecs)

    def load_recorded(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
        """Like `load`, for JSON that each replay reads again, maybe with later classes."""
        return self._convert(args, kwargs, _load_recorded, self._recorded)

    def load_recorded_result(self, data: Any) -> Any:
        """Raises `TypeError` if it does not fit the annotation."""
        try:
            return _load_recorded(self._recorded["return"], data)
        except Exception as error:
            raise TypeError(str(error)) from error

    def dump_result(self, result: Any) -> Any:
        """JSON that does not fit the annotation stays as it is, because the work is done. Other misfits raise."""
        try:
            return self._result.dump(result)
        except (TypeError, ValueError) as error:
            try:
                return plain(result)
            except (TypeError, ValueError):
                raise error from None

    def load_result(self, data: Any) -> Any:
        try:
            return self._result.load(data)
        except (TypeError, ValueError):
            return data

    @functools.cached_property
    def _hints(self) -> dict[str, Any]:
        return {name: self._resolve(one.annotation) for name, one in self._inner.parameters.items()}

    @functools.cached_property
    def _codecs(self) -> dict[str, Codec]:
        return {name: codec_of(hint, Scope(use=self._use)) for name, hint in self._hints.items()}

    @functools.cached_property
    def _checking(self) -> dict[str, Codec]:
        unchecked = (name for name, codec in self._codecs.items() if codec is PLAIN)
        return self._codecs | {name: codec_of(self._hints[name], Scope(is_strict=True)) for name in unchecked}

    @functools.cached_property
    def _result(self) -> Codec:
        return codec_of(self._resolve(self._inner.return_annotation))

    @functools.cached_property
    def _recorded(self) -> dict[str, Codec]:
        hints = self._hints | {"return": self._resolve(self._inner.return_annotation)}
        return {name: codec_of(hint, Scope(needs_keys=True)) for name, hint in hints.items()}

    def _resolve(self, annotation: Any) -> Any:
        if annotation is Parameter.empty:
            return Any
        module = inspect.getmodule(self._function)
        return resolve(annotation, getattr(self._function, "__globals__", vars(module) if module else {}))

    def _convert(
        self,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        convert: Callable[[Codec, Any], Any],
        codecs: dict[str, Codec],
    ) -> Arguments:
        names = self._positional(args, kwargs)
        more, more_named = self._more
        given, named, name = [], {}, more
        try:
            for at, value in enumerate(args):
                name = names[at] if at < len(names) else more
                given.append(convert(codecs.get(name, PLAIN), value))
            for keyword, value in kwargs.items():
                name = keyword if keyword in self._inner.parameters else more_named
                named[keyword] = convert(codecs.get(name, PLAIN), value)
        except Exception as error:
            raise TypeError(f"`{name}`: {error}") from error
        return given, named

    def _positional(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[str]:
        """The parameters that positional arguments go to."""
        names = self._names
        if self._outer is self._inner:
            return names
        inner = [self._inner.parameters[name] for name in names]
        supplied = sum(one.default is one.empty and one.name not in kwargs for one in inner) - len(args)
        if supplied <= 0:
            return names
        outer = [name for name, one in self._outer.parameters.items() if one.kind in _POSITIONAL]
        if outer and set(outer) <= set(names):
            return outer
        # The decorator supplies the first parameters if no task could carry them, as with a database session.
        return names[supplied:] if all(map(self._is_opaque, names[:supplied])) else names

    def _is_opaque(self, name: str) -> bool:
        return self._codecs[name] is PLAIN and getattr(self._hints[name], "__module__", "") != "builtins"


def _load_recorded(codec: Codec, data: Any) -> Any:
    value = codec.load(data)
    if codec is not PLAIN and (field := unstable_field(value, codec.load(data), codec.name)):
        raise TypeError(f"`{field}` is not recorded, and its default differs in each replay")
    return value


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)
    return inspect.signature(function, follow_wrapped=follow_wrapped)


def innermost(function: Callable[..., Any]) -> Any:
    """The function inside of decorators and `functools.partial`."""
    function = inspect.unwrap(function)
    return innermost(function.func) if isinstance(function, functools.partial) else function

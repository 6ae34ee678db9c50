"""Converts values to plain JSON and back, as their annotations say.

The JSON has no type tags: the annotation alone decides what a value becomes. A value that would arrive as something
else is refused with `TypeError` or `ValueError`.

Type tags would tie the payload to Python. Annotations of JSON's own types, such as `int`, are not checked.
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import functools
import json
import sys
import types
import typing
from collections import abc, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar, get_args, get_origin

import typing_extensions
from typing_extensions import get_type_hints, is_typeddict

from . import models
from .scalars import SCALARS

_COLLECTIONS: dict[Any, type] = {
    **dict.fromkeys((list, abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable), list),
    **dict.fromkeys((set, abc.Set, abc.MutableSet), set),
    frozenset: frozenset,
    deque: deque,
}
_ITERABLE = (list, tuple, set, frozenset, deque)
_JSON_TYPES: dict[Any, tuple[type, ...]] = {str: (str,), int: (int,), float: (int, float), bool: (bool,)}
_MISMATCH = (TypeError, ValueError, ArithmeticError)
_OTHER_FORMS: dict[models.Use, tuple[models.Use, ...]] = {
    "argument": ("input", "short", "unmarked"),
    "input": ("argument", "short", "unmarked"),
    "result": ("argument", "short", "unmarked"),
    "state": ("unmarked",),
    "hashed": ("unmarked",),
    "short": ("unmarked",),
    "unmarked": (),
}
"""A union tries these forms if the usual form of a model looks like another member. The exact forms come first."""


@dataclass(frozen=True)
class Codec:
    """Converts the values of one annotation. `None` passes everywhere."""

    name: str
    kinds: tuple[type, ...]
    """The classes that `to_json` takes."""
    to_json: Callable[[Any], Any]
    from_json: Callable[[Any], Any]
    takes_json: bool = True
    """True if a caller may pass the JSON form of a value, such as the text of a UUID."""

    def dump(self, value: Any) -> Any:
        if value is None:
            return None
        if isinstance(value, self.kinds):
            return self.to_json(value)
        if not self.takes_json or not isinstance(value, str | int | float | list | dict):
            raise TypeError(f"expected {self.name}, got {type(value).__name__}")
        self.load(plain(value))
        return value

    def load(self, data: Any) -> Any:
        return None if data is None else self.from_json(data)


def plain(value: Any) -> Any:
    """Returns a value that needs no conversion. A tuple counts as a list."""
    if type(value) in _JSON_TYPES:
        return value
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise TypeError(f"the key {key!r} would arrive as text; use an annotation such as dict[int, str]")
            if type(item) not in _JSON_TYPES:
                _named(key, plain, item)
    elif isinstance(value, list | tuple):
        for item in value:
            plain(item)
    elif value is not None and not isinstance(value, str | int | float):
        raise TypeError(f"{type(value).__name__} is no JSON, and no annotation says how to convert it")
    return value


PLAIN = Codec("JSON", (object,), plain, lambda data: data)


def overlap(one: Any, other: Any) -> int:
    """The number of places at which two JSON values have the same scalar or empty value."""
    if one and isinstance(one, dict) and isinstance(other, dict):
        return sum(overlap(item, other[name]) for name, item in one.items() if name in other and name != models.UNSET)
    if one and isinstance(one, list) and isinstance(other, list):
        return sum(map(overlap, one, other))
    return int(one == other)


def resolve(annotation: Any, names: dict[str, Any]) -> Any:
    """Evaluates an annotation that is text. One with a name that exists only for type checkers counts as `Any`."""
    try:
        return get_type_hints(types.SimpleNamespace(__annotations__={"value": annotation}), names)["value"]
    except Exception:
        return Any


@dataclass(frozen=True)
class Scope:
    """The surroundings of an annotation."""

    is_strict: bool = False
    """True inside a union. There, a value must fit its annotation exactly, because that selects the member."""
    variables: Mapping[Any, Any] = field(default_factory=dict)
    """The arguments of the enclosing generic class."""
    aliases: tuple[Any, ...] = ()
    """The enclosing `type` aliases, which may be recursive."""
    use: models.Use = "result"
    needs_keys: bool = False
    """True if a `TypedDict` is read only with all its required keys."""


def codec_of(hint: Any, scope: Scope | None = None) -> Codec:
    """The codec of a resolved annotation. It is `PLAIN` for JSON's own types and for unknown ones."""
    scope = scope or Scope()
    origin, arguments = get_origin(hint) or hint, get_args(hint)
    if isinstance(hint, TypeVar):
        return codec_of(scope.variables.get(hint, Any), replace(scope, variables={}))
    if hasattr(hint, "__supertype__"):
        return codec_of(hint.__supertype__, scope)
    if type(origin).__name__ == "TypeAliasType" and origin not in scope.aliases:
        inner = replace(_bind(scope, origin.__type_params__, arguments), aliases=(*scope.aliases, origin))
        return codec_of(resolve(origin.__value__, _names_of(origin)), inner)
    if origin in (typing.Union, types.UnionType):
        return _union([member for member in arguments if member is not type(None)], scope)
    if origin in (typing.Literal, typing_extensions.Literal):
        return _literal(arguments, scope)
    if not isinstance(origin, type):
        return PLAIN
    codec = _class(origin, arguments, scope)
    return replace(codec, takes_json=False) if scope.is_strict and codec is not PLAIN else codec


def _class(kind: type, arguments: tuple[Any, ...], scope: Scope) -> Codec:
    if kind in SCALARS:
        # Text for `bytes` would be read as Base64.
        return Codec(kind.__name__, (kind,), *SCALARS[kind], takes_json=kind not in (bytes, bytearray))
    if kind in _JSON_TYPES and scope.is_strict:
        return Codec(kind.__name__, _JSON_TYPES[kind], plain, lambda data: _expect(data, *_JSON_TYPES[kind]))
    if issubclass(kind, enum.Enum):
        return _enum(kind)
    if hasattr(kind, "model_validate_json"):
        to_json = functools.partial(models.dump, kind, use=scope.use)
        return Codec(kind.__name__, (kind,), to_json, functools.partial(models.load, kind, use=scope.use))
    if dataclasses.is_dataclass(kind) or is_typeddict(kind) or (issubclass(kind, tuple) and hasattr(kind, "_fields")):
        return _record(kind, _bind(scope, getattr(kind, "__parameters__", ()), arguments))
    if kind is tuple and arguments and arguments[-1] is not ...:
        return _tuple([codec_of(argument, scope) for argument in arguments])
    if kind is tuple or kind in _COLLECTIONS:
        item = codec_of(arguments[0] if arguments else Any, scope)
        made = _COLLECTIONS.get(kind, tuple)
        return PLAIN if made is list and item is PLAIN and not scope.is_strict else _collection(made, item)
    if kind in (dict, abc.Mapping, abc.MutableMapping):
        return _mapping(*(arguments if len(arguments) == 2 else (Any, Any)), scope=scope)
    return PLAIN


def _bind(scope: Scope, variables: tuple[Any, ...], arguments: tuple[Any, ...]) -> Scope:
    given = [scope.variables.get(one, Any) if isinstance(one, TypeVar) else one for one in arguments]
    return replace(scope, variables=dict(zip(variables, given, strict=False)))


def _names_of(owner: Any) -> dict[str, Any]:
    module = sys.modules.get(owner.__module__)
    return {**(vars(module) if module else {}), owner.__name__: owner}


def _named(name: str, convert: Callable[[Any], Any], value: Any) -> Any:
    """Adds the name of a field to the error of its conversion."""
    try:
        return convert(value)
    except _MISMATCH as error:
        raise (TypeError if isinstance(error, TypeError) else ValueError)(f"`{name}`: {error}") from error


def _expect(data: Any, *kinds: type) -> Any:
    if not isinstance(data, kinds):
        raise TypeError(f"expected {kinds[-1].__name__}, got {type(data).__name__}")
    return data


def _collection(made: type, item: Codec) -> Codec:
    def to_json(value: Any) -> list[Any]:
        items = [item.dump(one) for one in value]
        # The order of a set differs between processes, but a repeated request must have the same body.
        return sorted(items, key=json.dumps) if isinstance(value, set | frozenset) else items

    return Codec(made.__name__, _ITERABLE, to_json, lambda data: made(map(item.load, _expect(data, tuple, list))))


def _tuple(items: list[Codec]) -> Codec:
    def pairs(values: Any) -> Any:
        if len(_expect(values, tuple, list)) != len(items):
            raise ValueError(f"expected {len(items)} items, got {len(values)}")
        return zip(items, values, strict=True)

    return Codec(
        "tuple",
        (tuple, list),
        lambda value: [item.dump(one) for item, one in pairs(value)],
        lambda data: tuple(item.load(one) for item, one in pairs(data)),
    )


def _mapping(key_hint: Any, value_hint: Any, *, scope: Scope) -> Codec:
    keys, values = codec_of(key_hint, replace(scope, is_strict=True)), codec_of(value_hint, scope)
    if (key_hint is str or keys is PLAIN) and values is PLAIN and not scope.is_strict:
        return PLAIN

    def load_key(text: str) -> Any:
        try:
            return keys.load(text)
        except _MISMATCH:
            return keys.load(json.loads(text))

    def dump_key(key: Any) -> str:
        data = key if type(key) is str else keys.dump(key)
        text = data if isinstance(data, str) else json.dumps(data)
        if load_key(text) != key and type(key) is not str:
            raise TypeError(f"the key {key!r} would arrive as {load_key(text)!r}")
        return text

    return Codec(
        "dict",
        (Mapping,),
        lambda value: {dump_key(key): values.dump(item) for key, item in value.items()},
        lambda data: {load_key(key): values.load(item) for key, item in _expect(data, dict).items()},
    )


def _enum(kind: type[enum.Enum]) -> Codec:
    if all(isinstance(member.value, str | int | float) for member in kind):
        return Codec(kind.__name__, (kind,), lambda member: member.value, kind)

    def by_name(name: Any) -> enum.Enum:
        if name not in kind.__members__:
            raise ValueError(f"{name!r} is no member of {kind.__name__}")
        return kind[name]

    return Codec(kind.__name__, (kind,), lambda member: member.name, by_name)


def _literal(choices: tuple[Any, ...], scope: Scope) -> Codec:
    pairs = [(choice, codec_of(type(choice)).dump(choice)) for choice in choices]
    if not scope.is_strict and all(choice is data for choice, data in pairs):
        return PLAIN

    def convert(given: Any, side: int) -> Any:
        for pair in pairs:
            if pair[side] == given:
                return pair[1 - side]
        raise ValueError(f"{given!r} is none of {choices!r}")

    return Codec("a literal", (object,), lambda value: convert(value, 0), lambda data: convert(data, 1))


def _record(kind: Any, scope: Scope) -> Codec:
    """A dataclass, a `NamedTuple` or a `TypedDict`."""

    @functools.cache
    def member(name: str) -> Codec:
        # Made on first use, because a class may contain itself.
        for base in kind.__mro__:
            try:
                annotation = getattr(base, "__annotations__", {})[name]
            except (KeyError, NameError):
                continue
            return codec_of(resolve(annotation, _names_of(base)), scope)
        return PLAIN

    def load_members(data: Any) -> dict[str, Any]:
        return {name: load_member(name, item) for name, item in _expect(data, dict).items()}

    def load_member(name: str, data: Any) -> Any:
        return _named(name, member(name).load, data)

    def load_keys(data: Any) -> dict[str, Any]:
        value = load_members(data)
        if missing := [name for name in kind.__annotations__ if name not in value and _is_required(kind, name)]:
            raise TypeError(f"the {kind.__name__} lacks `{missing[0]}`")
        return value

    if is_typeddict(kind):
        return Codec(
            kind.__name__,
            (dict,),
            lambda value: {name: _named(name, member(_expect(name, str)).dump, item) for name, item in value.items()},
            load_keys if scope.needs_keys else load_members,
        )
    if issubclass(kind, tuple):
        names: tuple[str, ...] = kind._fields
        return Codec(
            kind.__name__,
            (tuple,),
            lambda value: [_named(name, member(name).dump, item) for name, item in zip(names, value, strict=True)],
            lambda data: kind(*(load_member(name, one) for name, one in zip(names, _expect(data, list), strict=False))),
        )
    return _dataclass(kind, member, load_members)


def _is_required(kind: Any, name: str) -> bool:
    """`__required_keys__` is wrong about annotations that are text."""
    text = getattr(kind.__annotations__[name], "__forward_arg__", "")
    return "NotRequired[" not in text and (name in kind.__required_keys__ or "Required[" in text)


def _dataclass(kind: Any, member: Callable[[str], Codec], load_members: Callable[[Any], dict[str, Any]]) -> Codec:
    fields = dataclasses.fields(kind)

    def to_json(value: Any) -> dict[str, Any]:
        if type(value) is not kind:
            raise TypeError(f"a {type(value).__name__} would arrive as its base class {kind.__name__}")
        data = {one.name: _named(one.name, member(one.name).dump, getattr(value, one.name)) for one in fields}
        if hasattr(kind, "__post_init__"):
            arrived = from_json(data)
            for one in fields:
                if getattr(arrived, one.name) != member(one.name).load(data[one.name]):
                    raise TypeError(f"{kind.__name__}.__post_init__ would change `{one.name}` again on arrival")
        return data

    def from_json(data: Any) -> Any:
        # Unknown members are left out: a newer sender may have more fields.
        given = load_members(data)
        value = kind(**{one.name: given[one.name] for one in fields if one.init and one.name in given})
        for one in fields:
            if not one.init and one.name in given:
                object.__setattr__(value, one.name, given[one.name])
        return value

    return Codec(kind.__name__, (kind,), to_json, from_json)


def _union(hints: list[Any], scope: Scope) -> Codec:
    if len(hints) == 1:
        return codec_of(hints[0], scope)
    is_plain = [codec_of(hint, replace(scope, is_strict=False)) is PLAIN for hint in hints]
    if all(is_plain) and not scope.is_strict:
        return PLAIN
    # JSON that fits a member as it is stays as it is. An unknown class fits nothing, so it comes last.
    strict = [codec_of(hint, replace(scope, is_strict=True)) for hint in hints]
    order = sorted(range(len(hints)), key=lambda at: (strict[at] is PLAIN, not is_plain[at]))
    members = [strict[at] for at in order]
    name = " | ".join(member.name for member in strict)

    @functools.cache
    def with_use(at: int, use: models.Use) -> Codec:
        return codec_of(hints[at], replace(scope, is_strict=True, use=use))

    def select(data: Any) -> tuple[Codec, Any]:
        """The first member that would write this JSON, or else the first one that reads it."""
        readers = []
        for at, member in zip(order, members, strict=True):
            try:
                value = member.load(data)
                if member.dump(value) == data:
                    return member, value
            except _MISMATCH:
                continue
            with contextlib.suppress(*_MISMATCH):
                if with_use(at, "hashed").dump(value) == data:
                    return member, value
            readers.append((member, value))
        if not readers:
            raise TypeError(f"expected {name}, got {data!r:.60}")
        if scope.use == "state":
            # Another version of the code has written it. A member that ignores more of it is another class.
            return max(readers, key=lambda reader: overlap(data, reader[0].dump(reader[1])))
        return readers[0]

    def forms(at: int, value: Any, preferred: Any) -> abc.Iterator[Any]:
        """The JSON that may stand for a value of one member, the preferred form first."""
        yield preferred
        for use in _OTHER_FORMS[scope.use]:
            yield with_use(at, use).dump(value)

    def to_json(value: Any) -> Any:
        refusal = None
        for at, member in zip(order, members, strict=True):
            try:
                data = member.dump(value)
            except _MISMATCH as error:
                refusal = error if type(value) in member.kinds else refusal
                continue
            for form in forms(at, value, data):
                selected, arrived = select(form)
                if selected is member or (type(arrived) is type(value) and arrived == value):
                    return form
            raise TypeError(f"as {name}, this {type(value).__name__} would arrive as {type(arrived).__name__}")
        if refusal is not None and (models.is_model(value) or dataclasses.is_dataclass(value)):
            raise refusal
        select(plain(value))
        return value

    return Codec(name, (object,), to_json, lambda data: select(data)[1])
